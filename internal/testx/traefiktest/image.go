package traefiktest

import (
	_ "embed"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// DefaultCommand is the command of the official image, which applies if the user gives no flags.
const DefaultCommand = "traefik"

// entryPoint is the script with which every test starts Traefik. It finds Traefik in PATH.
//
//go:embed entrypoint.sh
var entryPoint string

// WriteEntryPoint returns the path of a copy of the entry point, which every user of a container may execute.
func WriteEntryPoint(t testing.TB) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "entrypoint.sh")
	if err := errors.Join(os.WriteFile(path, []byte(entryPoint), 0o600), os.Chmod(path, 0o755)); err != nil {
		t.Fatal(err)
	}
	return path
}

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
