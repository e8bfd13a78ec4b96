//go:build release

package integration

import (
	"encoding/json"
	"fmt"
	"strings"
)

// awaitFindings waits until `check` reports exactly these codes and subjects, and returns its text. It
// ignores containers that share a name.
func (n *node) awaitFindings(want string, flags ...string) (text string) {
	n.t.Helper()
	n.eventually(n.name+" finds "+want, func() error {
		var r struct {
			Items []struct{ Code, Subject, Message, Mend string }
			Nodes []struct{ Error string }
		}
		out, _ := n.run(append([]string{"check", "-o", "json"}, flags...)...) // findings are an error
		if err := json.NewDecoder(strings.NewReader(out)).Decode(&r); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		var got []string
		text = ""
		for _, f := range r.Items {
			if f.Code != "name-shared" {
				got, text = append(got, f.Code+" "+f.Subject), text+f.Message+"\n    "+f.Mend+"\n"
			}
		}
		for _, node := range r.Nodes {
			if node.Error != "" {
				got = append(got, node.Error)
			}
		}
		if strings.Join(got, ", ") != want {
			return fmt.Errorf("it finds %q:\n%s", got, text)
		}
		return nil
	})
	n.t.Logf("%s: %s", n.name, text)
	return text
}
