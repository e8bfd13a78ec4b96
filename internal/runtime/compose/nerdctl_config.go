package compose

import (
	"cmp"
	"os"

	"github.com/pelletier/go-toml/v2"
)

// NerdctlConfig is what nerdctl takes from its environment, or else from nerdctl.toml.
type NerdctlConfig struct {
	Namespace     string `toml:"namespace"`
	Address       string `toml:"address"` // of containerd
	HostGatewayIP string `toml:"host_gateway_ip"`
}

// HostGatewayVariable sets NerdctlConfig.HostGatewayIP.
const HostGatewayVariable = "NERDCTL_HOST_GATEWAY_IP"

// ReadNerdctlConfig leaves it to nerdctl to report a file that cannot be read.
func ReadNerdctlConfig(getenv func(string) string) NerdctlConfig {
	var file NerdctlConfig
	text, err := os.ReadFile(cmp.Or(getenv("NERDCTL_TOML"), "/etc/nerdctl/nerdctl.toml"))
	if err != nil || toml.Unmarshal(text, &file) != nil {
		file = NerdctlConfig{}
	}
	return NerdctlConfig{
		Namespace:     cmp.Or(getenv("CONTAINERD_NAMESPACE"), file.Namespace, "default"),
		Address:       cmp.Or(getenv("CONTAINERD_ADDRESS"), file.Address, "/run/containerd/containerd.sock"),
		HostGatewayIP: cmp.Or(getenv(HostGatewayVariable), file.HostGatewayIP),
	}
}
