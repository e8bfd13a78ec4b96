package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
)

// findings waits until `check --all-nodes` has exactly these, each as CODE SUBJECT.
func (n *node) findings(want ...string) {
	n.t.Helper()
	n.eventually(fmt.Sprintf("check finds %q", want), func() error {
		out, runErr := n.run("check", "--all-nodes", "-o", "json")
		var report api.CheckReport
		if err := json.Unmarshal([]byte(out), &report); err != nil {
			return errors.Join(runErr, err)
		}
		var got []string
		for _, f := range report.Items {
			if strings.HasPrefix(f.Code, "name") || f.Code == "host-names" || strings.Contains(f.Subject+f.Message, "stellar-dns") {
				got = append(got, f.Code+" "+f.Subject)
			}
		}
		if !slices.Equal(got, want) {
			return errors.New(out)
		}
		return nil
	})
}
