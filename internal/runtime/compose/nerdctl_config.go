package compose

import (
	"cmp"
	"os"

	"github.com/pelletier/go-toml/v2"
)

// configuredNamespace returns the namespace in nerdctl.toml, "" without one. nerdctl itself
// reports a file that it cannot read.
func configuredNamespace(getenv func(string) string) string {
	var config struct {
		Namespace string `toml:"namespace"`
	}
	text, err := os.ReadFile(cmp.Or(getenv("NERDCTL_TOML"), "/etc/nerdctl/nerdctl.toml"))
	if err != nil || toml.Unmarshal(text, &config) != nil {
		return ""
	}
	return config.Namespace
}
