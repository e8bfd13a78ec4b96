package check

import (
	"fmt"
	"path/filepath"
	"strings"

	"stellar.io/stellar/internal/base/hint"
)

// DropIn is a configuration file that keeps a network manager away from Stellar's links or routes.
type DropIn struct {
	Path  string
	Lines []string
}

// These have the settings of the files in packaging/systemd, which a host has only if a package has installed Stellar.
var (
	networkdLinks = DropIn{"/etc/systemd/network/10-stellar.network", []string{
		"[Match]", "Name=stellar0 veth??????????? stellar-dns stellar-dns-p", "Kind=bridge veth", "[Link]", "Unmanaged=yes",
	}}
	networkdRoutes = DropIn{"/etc/systemd/networkd.conf.d/10-stellar.conf", []string{
		"[Network]", "ManageForeignRoutes=no", "ManageForeignRoutingPolicyRules=no",
	}}
	networkManagerLinks = DropIn{"/etc/NetworkManager/conf.d/10-stellar-nm.conf", []string{
		"[keyfile]",
		"unmanaged-devices+=interface-name:stellar0;interface-name:veth???????????;interface-name:stellar-dns;interface-name:stellar-dns-p",
	}}
)

// below returns the file for a host whose configuration is in the directory root.
func (d DropIn) below(root string) DropIn {
	d.Path = filepath.Join(root, d.Path)
	return d
}

// install returns the command that writes the file. systemd-networkd does not run as root, so all must be able to read it.
func (d DropIn) install() hint.Command {
	const script = `sh -c 'umask 022 && mkdir -p %s && printf "%%s\n" "%s" >%s'`
	return hint.AsRoot(fmt.Sprintf(script, filepath.Dir(d.Path), strings.Join(d.Lines, `" "`), d.Path))
}
