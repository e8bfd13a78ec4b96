package health

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/cluster/routers"
	"stellar.io/stellar/routes"
)

// Router holds the components of an infrastructure router that has joined a cluster.
type Router struct {
	*routers.Router
	Routes *routes.Manager
}

func (r *Router) status(add addCheck) {
	if r.Told() {
		add(api.CheckReady, api.OK, "")
	} else {
		add(api.CheckReady, api.Warn, "no control node has sent the subnets since the agent started")
	}
	r.Report(add)
	if off := notForwarding(r.Routes.Status(), os.DirFS("/proc/sys/net/ipv4/conf")); len(off) > 0 {
		add(cause.Forwarding, api.Err, "IP forwarding is off for traffic from the nodes", hint.AsRoot("sysctl -w "+strings.Join(off, " ")).String()+", and add the same to /etc/sysctl.d")
	} else {
		add(cause.Forwarding, api.OK, "")
	}
	checkRoutes(r.Routes, add)
}

// notForwarding finds the interfaces that lead to nodes but have forwarding disabled, and returns the sysctl settings
// that enable it. conf is /proc/sys/net/ipv4/conf.
func notForwarding(list []routes.Status, conf fs.FS) (settings []string) {
	var devices []string
	for _, s := range list {
		if s.Kind == routes.Via && s.Device != "" {
			devices = append(devices, s.Device)
		}
	}
	slices.Sort(devices)
	for _, device := range slices.Compact(devices) {
		if on, err := fs.ReadFile(conf, device+"/forwarding"); err == nil && string(bytes.TrimSpace(on)) == "0" {
			// sysctl(8) expects a slash in place of each dot in an interface name.
			settings = append(settings, "net.ipv4.conf."+strings.ReplaceAll(device, ".", "/")+".forwarding=1")
		}
	}
	return settings
}

// checkRoutes reports the first routing problem that may cause packet loss.
func checkRoutes(m *routes.Manager, add addCheck) {
	for _, s := range m.Drift() {
		add(cause.CheckNetwork, api.Warn, fmt.Sprintf("route %s is %s: %s", s.Destination, s.State, s.Reason))
		return
	}
	for _, c := range m.Conditions() {
		add(cause.CheckNetwork, api.Warn, fmt.Sprintf("%s, %s: %s", c.Name, c.Subject, c.Reason))
		return
	}
	add(cause.CheckNetwork, api.OK, "")
}
