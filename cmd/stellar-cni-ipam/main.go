// Command stellar-cni-ipam is a CNI plugin: it hands out addresses for the interfaces of other CNI plugins, such
// as bridge and ptp. See examples/cni/README.md.
package main

import (
	"os"

	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/runtime/cniplugin"
)

// version is set by the build.
var version = "dev"

func main() {
	hint.SetDefault(hint.AnyUser())
	os.Exit(cniplugin.Main(cniplugin.Config{Name: "stellar-cni-ipam", Version: version, IPAMOnly: true}))
}
