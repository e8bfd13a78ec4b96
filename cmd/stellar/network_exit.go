package main

import (
	"fmt"
	"io"
	"strings"

	"stellar.io/stellar/api"
)

const exitFlagUsage = "`NODE` from whose address the network's containers reach the internet"

// parseExit returns the node that the value of --exit names, or "" for none. It rejects an empty value, so that an
// unset shell variable cannot remove an exit.
func parseExit(value string) (node string, err error) {
	switch value {
	case "":
		return "", api.Errorf(api.CodeInvalid, "--exit needs the name of a node, or none")
	case "none":
		return "", nil
	}
	return value, nil
}

// announceExit prints the side effects of an exit. The commands call it before they change anything.
func announceExit(stderr io.Writer, node string) {
	if node == "" {
		return
	}
	fmt.Fprintln(stderr, "An exit ends the network's open connections to the internet, and blocks its IPv6 traffic to the internet.")
	fmt.Fprintln(stderr, "On the machines that use the exit, any Docker network, even outside Stellar, that is created while the agent is stopped has no internet until the agent starts.")
}

// warnOfExit prints the problems that the nodes have reported about a network's exit.
func warnOfExit(stderr io.Writer, d api.NetworkDetail) {
	if d.Exit == "" {
		return
	}
	for _, m := range d.Members {
		if m.Current && m.Reason != "" {
			fmt.Fprintf(stderr, "warning: on node %s, %s\n", printable(m.Node), printable(m.Reason))
		}
	}
	if late := d.Late(); len(late) > 0 {
		fmt.Fprintf(stderr, "warning: until the exit is applied on %s, the network's traffic there takes its previous route\n", printable(strings.Join(late, ", ")))
	}
}

// keptExitNote returns a note about the exit that a removed network leaves behind, or "" if it had none.
func keptExitNote(networks []api.Network, name string) string {
	for _, n := range networks {
		if n.Name == name && n.Exit != "" {
			return fmt.Sprintf("A new network with this name will also leave through node %s. To prevent that: stellar network set %s --exit none", n.Exit, name)
		}
	}
	return ""
}
