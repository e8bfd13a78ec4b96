package dockerstate

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/base/versions"
)

const defaultConfigFile = "/etc/docker/daemon.json"

// Bridge is the host's interface of an IPv4 bridge network.
type Bridge struct {
	Network string // Docker's name of the network
	Name    string // the interface
	// Masqueraded is the subnet that dockerd masquerades. It is zero for an internal or a routed network.
	Masqueraded netip.Prefix
}

// FilteredBridges returns the bridges for which dockerd has written IPv4 firewall rules, sorted by network. There are
// none if dockerd is stopped, runs in another network namespace, or has the option "iptables": false. That option turns
// off the nftables backend too.
func (a *API) FilteredBridges(ctx context.Context) ([]Bridge, error) {
	if a.DaemonPID() == "" {
		return nil, nil
	}
	daemon, runs := findDaemon()
	if !runs {
		return nil, nil
	}
	args, err := daemon.CmdLine()
	if err != nil {
		return nil, err
	}
	if writes, err := writesRules(fmt.Sprintf("/proc/%d", daemon.PID), args); err != nil || !writes {
		return nil, err
	}
	var networks []listedNetwork
	if err := a.Get(ctx, "/networks", "", &networks); err != nil {
		return nil, err
	}
	var bridges []Bridge
	for _, n := range networks {
		if bridge, ok := n.bridge(); ok {
			bridges = append(bridges, bridge)
		}
	}
	slices.SortFunc(bridges, func(a, b Bridge) int { return strings.Compare(a.Network, b.Network) })
	return bridges, nil
}

// listedNetwork holds the fields of a network in Docker's API that decide its firewall rules.
type listedNetwork struct {
	NetworkSettings
	ID, Name string
	IPAM     struct{ Config []struct{ Subnet string } }
}

// bridge returns the network's bridge. ok is false for another driver, and for a network without IPv4.
func (n listedNetwork) bridge() (b Bridge, ok bool) {
	var subnet netip.Prefix
	for _, pool := range n.IPAM.Config {
		if p, err := netip.ParsePrefix(pool.Subnet); err == nil && p.Addr().Is4() {
			subnet = p
		}
	}
	if n.Driver != "bridge" || !subnet.IsValid() {
		return Bridge{}, false
	}
	option := func(name string) string { return n.Options[optionPrefix+"bridge."+name] }
	b = Bridge{Network: n.Name, Name: cmp.Or(option("name"), fmt.Sprintf("br-%.12s", n.ID))}
	isRouted := option("gateway_mode_ipv4") == "routed" || usualSpelling(option("enable_ip_masquerade")) == "false"
	if !n.Internal && !isRouted {
		b.Masqueraded = subnet
	}
	return b, true
}

// writesRules reports whether the option "iptables" is on in the dockerd whose directory in /proc is process. Docker's
// API does not reveal the option, so it is read from the command line args and the configuration file.
func writesRules(process string, args []string) (bool, error) {
	file := defaultConfigFile
	for i, arg := range args {
		switch name, value, hasValue := strings.Cut(arg, "="); {
		case name == "--iptables" && hasValue:
			return strconv.ParseBool(value) // dockerd refuses to start if the file sets the option too.
		case name == "--config-file" && hasValue:
			file = value
		case name == "--config-file" && i+1 < len(args):
			file = args[i+1]
		}
	}
	base := "root" // A snap has a mount namespace of its own.
	if !filepath.IsAbs(file) {
		base = "cwd"
	}
	text, err := os.ReadFile(process + "/" + base + "/" + file) // filepath.Join would resolve ".." wrongly.
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	config := struct{ Iptables bool }{Iptables: true}
	text, err = io.ReadAll(input.Reader(bytes.NewReader(text))) // dockerd accepts a byte order mark.
	if err != nil {
		return false, fmt.Errorf("read %s: %w", file, err)
	}
	if len(bytes.TrimSpace(text)) == 0 {
		return true, nil
	}
	if err := json.Unmarshal(text, &config); err != nil {
		return false, fmt.Errorf("read %s: %w", file, err)
	}
	return config.Iptables, nil
}

// MajorVersion returns the first number of dockerd's version, or 0 if dockerd does not run or does not tell.
func (a *API) MajorVersion(ctx context.Context) int {
	var answer struct{ Version string }
	if a.DaemonPID() == "" || a.Get(ctx, "/version", "", &answer) != nil {
		return 0
	}
	return versions.Major(answer.Version)
}
