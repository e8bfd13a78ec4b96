package config

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"stellar.io/stellar/internal/base/hostport"
	"stellar.io/stellar/internal/base/ident"
	"stellar.io/stellar/ipam"
)

const (
	minMTU = 576   // what every IPv4 host must take
	maxMTU = 65535 // what an IPv4 packet can have
)

var linkName = regexp.MustCompile(`^[^\s/:%]{1,15}$`)

// ValidateNodeName says why a node cannot be called name.
func ValidateNodeName(name string) error {
	if ident.Name(name, 63) {
		return nil
	}
	return fmt.Errorf("node-name: %q is not a host name (letters, digits, '.', '-', '_', at most 63)", name)
}

// ValidateAdvertise says why text cannot be the setting advertise.
func ValidateAdvertise(text string) error {
	if pattern, _ := hostport.ParseLocal(text); text == "" || pattern.IsPattern() {
		return nil
	}
	_, err := hostport.Parse(text, DefaultPort)
	return err
}

// Validate returns all problems, joined, each beginning with its key.
func (c Config) Validate() error {
	var errs []error
	bad := func(key, format string, args ...any) {
		errs = append(errs, fmt.Errorf("%s: %s", key, fmt.Sprintf(format, args...)))
	}
	if err := validAddress(c.SocketAddress()); err != nil {
		bad("address", "%v", err)
	}
	for _, p := range []struct{ key, path string }{
		{"data-dir", c.DataDir}, {"run-dir", c.RunDir},
		{"containerd.address", c.Containerd.Address}, {"containerd.state-dir", c.Containerd.StateDir}, {"docker.address", c.Docker.Address},
	} {
		if !filepath.IsAbs(p.path) || filepath.Clean(p.path) == "/" {
			bad(p.key, "%q is not an absolute path", p.path)
		}
	}
	if c.NodeName != "" {
		if err := ValidateNodeName(c.NodeName); err != nil {
			errs = append(errs, err)
		}
	}
	c.validatePorts(bad)
	c.validateList(bad)
	if !slices.Contains([]string{"", ModeBridge, ModeRouted}, c.Mode) {
		bad("mode", "%q is not bridge or routed", c.Mode)
	}
	if !slices.Contains([]string{"", RoleRouter}, c.Role) {
		bad("role", "%q is not a valid role: use router, or omit the key on a node with containers", c.Role)
	}
	if !linkName.MatchString(c.Bridge) || c.Bridge == "." || c.Bridge == ".." {
		bad("bridge", "%q is not a valid interface name (1 to 15 characters)", c.Bridge)
	}
	if !linkName.MatchString(c.Tunnel.Interface) || c.Tunnel.Interface == c.Bridge || strings.Trim(c.Tunnel.Interface, ".") == "" {
		bad("tunnel.interface", "%q is not a valid interface name (1 to 15 characters, different from the bridge)", c.Tunnel.Interface)
	}
	if r := c.Routes.Router; r.IsValid() && !ipam.ValidRouter(r) {
		bad("routes.router", "%s is not the IPv4 address of a router, such as 192.168.2.2", r)
	}
	if c.MTU != 0 && (c.MTU < minMTU || c.MTU > maxMTU) {
		bad("mtu", "%d is out of range: use 0, or %d to %d", c.MTU, minMTU, maxMTU)
	}
	if d := c.CommitWait.Duration; d < 10*time.Millisecond || d > 10*time.Second {
		bad("commit-wait", "%s is not between 10ms and 10s", d)
	}
	if d := c.CoolDown.Duration; d < 0 || d > 24*time.Hour {
		bad("cool-down", "%s is not between 0s and 24h", d)
	}
	if d := c.Cluster.ContactLimit.Duration; d < 10*time.Second || d > 12*time.Hour {
		bad("cluster.contact-limit", "%s is not between 10s and 12h", d)
	}
	if d := c.Hold.Deadline.Duration; d < 100*time.Millisecond || d > time.Minute {
		bad("hold.deadline", "%s is not between 100ms and 1m", d)
	}
	for _, ns := range c.Containerd.IgnoreNamespaces {
		if !ident.Containerd(ns) {
			bad("containerd.ignore-namespaces", "%q is not the name of a containerd namespace", ns)
		}
	}
	if new(slog.LevelVar).UnmarshalText([]byte(c.Log.Level)) != nil {
		bad("log.level", "%q is not debug, info, warn or error", c.Log.Level)
	}
	if !slices.Contains([]string{FormatAuto, FormatText, FormatJSON}, c.Log.Format) {
		bad("log.format", "%q is not auto, text or json", c.Log.Format)
	}
	return errors.Join(errs...)
}

func (c Config) validatePorts(bad func(key, format string, args ...any)) {
	for _, p := range []struct {
		key  string
		addr hostport.Local
	}{{"listen", c.Listen}, {"metrics-listen", c.MetricsListen}} {
		if p.addr.Addr.IsValid() && p.addr.Port == 0 {
			bad(p.key, "%s has no port", p.addr)
		}
	}
	if err := ValidateAdvertise(c.Advertise); err != nil {
		bad("advertise", "%v", err)
	}
	if w := c.Web.Listen; w.IsValid() {
		switch {
		case !w.Addr().Is4() || !w.Addr().IsLoopback():
			bad("web.listen", "%s is not an IPv4 loopback address such as 127.0.0.1:9643 (from elsewhere: ssh -L 9643:127.0.0.1:9643 HOST)", w)
		case w.Port() == 0:
			bad("web.listen", "%s has no port", w)
		case w == c.MetricsAddress():
			bad("web.listen", "%s is already used by metrics-listen", w)
		}
	}
	metrics, listen := c.MetricsListen, c.Listen
	metrics.Port, listen.Port = c.MetricsPort(), c.ListenPort()
	if c.MetricsListen != (hostport.Local{}) && metrics == listen {
		bad("metrics-listen", "%s is already used as the node-to-node port", c.MetricsListen)
	}
}

func validAddress(address string) error {
	path := strings.TrimPrefix(address, "unix://")
	if !filepath.IsAbs(path) {
		return fmt.Errorf("%q is not of the form unix:///path/to/socket", address)
	}
	return nil
}
