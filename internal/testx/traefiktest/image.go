package traefiktest

import (
	_ "embed"
	"strings"
)

// DefaultCommand is the command of the official image, which applies if the user gives no flags.
const DefaultCommand = "traefik"

// entryPoint is the script with which every test starts Traefik. It finds Traefik in PATH.
//
//go:embed entrypoint.sh
var entryPoint string

// Variables converts flags to the environment variables that make the same settings.
func Variables(flags ...string) (variables []string) {
	for _, flag := range flags {
		key, value, hasValue := strings.Cut(strings.TrimPrefix(flag, "--"), "=")
		if !hasValue {
			value = "true"
		}
		variables = append(variables, "TRAEFIK_"+strings.ToUpper(strings.ReplaceAll(key, ".", "_"))+"="+value)
	}
	return variables
}
