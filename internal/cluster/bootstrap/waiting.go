package bootstrap

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
)

// waitingFor returns an error that names the state of each given machine, with the fix for the gravest state. The text stays
// the same while the states do, so that the log needs to show it only once.
func waitingFor(reason string, answers []Answer) *api.Error {
	var states []string
	for _, a := range answers {
		if state := a.Address + " " + stateOf(a); !slices.Contains(states, state) { // Two entries may have the same address.
			states = append(states, state)
		}
	}
	err := api.Errorf(api.CodeNotInitialized, "%s: %s", reason, strings.Join(states, ", "))
	for _, known := range fixes {
		if i := slices.IndexFunc(answers, func(a Answer) bool { return errors.Is(a.Err, known.err) }); i >= 0 {
			return err.WithHint(fmt.Sprintf(known.fix, answers[i].Address))
		}
	}
	return err
}

// fixes has a fix for each reason of a missing reply, the gravest first. Each fix takes the address.
var fixes = []struct {
	err error
	fix string
}{
	{errWrongSecret, "give this machine and %s the same secret file"},
	{errNoSecret, "set cluster.join and cluster.secret-file on %s too, and check that file's mode"},
	{errLimited, "give this machine and %s the same secret file; the limit ends by itself"},
	{errNoProof, "if this lasts, `stellar status` on %s shows whether its agent runs, or another program holds the port"},
	{errOtherFounder, "if this lasts, `stellar status` on %s shows what it finds at its cluster.founder"},
	{errUnresolved, "correct %s in cluster.join, or add the name to DNS"},
	{errTooMany, "let %s name only the control nodes"},
	{errSilent, "start %s; if it runs, `stellar status` there shows the cause, or a firewall closes the port"},
}

func stateOf(a Answer) string {
	switch {
	case a.Err != nil:
		return a.Err.Error()
	case a.Cluster == "":
		return "is in no cluster yet"
	case !a.Admits:
		return fmt.Sprintf("is no control node of cluster %.12s", a.Cluster)
	}
	return fmt.Sprintf("is in cluster %.12s", a.Cluster)
}

func fixOf(err error) string {
	e, _ := errors.AsType[*api.Error](err)
	return cmp.Or(e, &api.Error{}).Hint
}

// Describe returns an error of this package together with its fix, for `stellar status`.
func Describe(err error) string {
	if fix := fixOf(err); fix != "" {
		return err.Error() + "; " + fix
	}
	return err.Error()
}
