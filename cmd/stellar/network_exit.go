package main

import "stellar.io/stellar/api"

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
