// Command stellar-cni is a CNI plugin: it gives a container's network namespace an interface, an address and
// routes. See docs/containers.md.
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
	os.Exit(cniplugin.Main(cniplugin.Config{Name: "stellar-cni", Version: version, IPAMOnly: false}))
}
