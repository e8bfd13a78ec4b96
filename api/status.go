package api

import "net/netip"

// CheckState judges one property of a node.
type CheckState string

const (
	// OK: as it should be.
	OK CheckState = "OK"
	// Warn: works in part, or will repair itself; running containers are fine.
	Warn CheckState = "WARN"
	// Err: a human must act.
	Err CheckState = "ERR"
)

// Names of checks that commands wait for. A backend reports others as it likes.
const (
	// CheckReady is OK once containerd is connected, the first reconcile round
	// is over and the node has its subnet; otherwise Warn with what is missing.
	CheckReady = "ready"
	// CheckLeader is OK while a Raft leader is known and answers.
	CheckLeader = "leader"
	// CheckNetworkFailed exists, as Err, while the node cannot program a network. The node is
	// ready nevertheless.
	CheckNetworkFailed = "network-failed"
	// CheckIPv6 exists while the cluster has IPv6 on. The node is ready whatever it says.
	CheckIPv6 = "ipv6"
	// CheckBackup exists, as OK, on the only voter of several nodes while it has no backup on record.
	CheckBackup = "backup"
)

// Check is one judged property of a node.
type Check struct {
	Name  string     `json:"name"`
	State CheckState `json:"state"`
	// Reason says why; on OK it may carry a figure, such as a version.
	Reason string `json:"reason"`
	// Problem and Fix are the parts of Reason. The agent sets Problem in each check that is not OK or has a Fix.
	Problem string `json:"problem,omitempty"`
	Fix     string `json:"fix,omitempty"`
	// Serving means that the component works, and that the warning is about something on which it depends. Only the check
	// "dns" sets it.
	Serving bool `json:"serving,omitempty"`
}

// StatusReport judges a node as a whole.
type StatusReport struct {
	Node    string  `json:"node"`
	Cluster string  `json:"cluster"` // cluster id, empty before init or join
	Checks  []Check `json:"checks"`
	// IPv6Prefix is the cluster's; zero while IPv6 is off.
	IPv6Prefix netip.Prefix `json:"ipv6Prefix,omitzero"`
	// DNSAddress is where this node's containers reach the DNS server; zero while it is off.
	DNSAddress netip.Addr `json:"dnsAddress,omitzero"`
	// IgnoredNamespaces are the containerd namespaces whose containers the agent ignores.
	IgnoredNamespaces []string `json:"ignoredNamespaces,omitempty"`
}

// Worst returns the worst state among the checks, OK when there are none.
func (r StatusReport) Worst() CheckState {
	worst := OK
	for _, c := range r.Checks {
		switch {
		case c.State == Err:
			return Err
		case c.State != OK:
			worst = Warn
		}
	}
	return worst
}

// Check returns the check of that name.
func (r StatusReport) Check(name string) (Check, bool) {
	for _, c := range r.Checks {
		if c.Name == name {
			return c, true
		}
	}
	return Check{}, false
}

// VersionInfo says what a binary was built from.
type VersionInfo struct {
	Version   string `json:"version"`
	Commit    string `json:"commit"`
	GoVersion string `json:"goVersion"`
	Platform  string `json:"platform"` // GOOS/GOARCH
}
