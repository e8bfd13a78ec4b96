package provision

import (
	"cmp"
	"context"
	"crypto/x509"
	_ "embed"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/base/versions"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/pki"
)

//go:embed inspect.sh
var inspect string

// Facts describe a machine before anything is changed.
type Facts struct {
	Host       string // the ssh destination, for messages
	OS         string
	Arch       string // as GOARCH
	Kernel     string
	Containerd string // containerd's version, or "" if not installed
	Systemd    bool
	OpenRC     bool
	programs   map[string]bool

	Version string // Stellar's version, or "" if not installed
	Release string // Stellar's package version, or "" if unknown
	Archive bool   // Stellar was installed by the setup script, perhaps incompletely
	Newer   bool   // the installed release is newer than the one passed to Inspect
	Running bool   // the agent answers

	Name    string // the node's current name, or its default name
	NodeID  string // empty if unknown
	Cluster string // empty if the machine is not a member
	Fenced  bool   // the agent's membership check reports an error
}

// Inspect reports the remote machine's operating system, installed software and cluster membership. It sets Facts.Newer
// if the machine has a later version of Stellar than the given release.
func (m Machine) Inspect(ctx context.Context, release string) (Facts, error) {
	out, err := m.Run(ctx, inspect, release)
	if err != nil {
		return Facts{}, fmt.Errorf("inspect %s: %w", m.Destination(), err)
	}
	f := parseFacts(out)
	f.Host = m.Destination()
	if f.Version == "" {
		return f, nil
	}
	var status api.StatusReport
	// `stellar status` exits with an error if the agent is unhealthy or stopped, and both are valid findings here. Fail
	// only if ctx ended before a report arrived.
	err = m.Call(ctx, &status, "status")
	if status.Node == "" && ctx.Err() != nil {
		return f, err
	}
	check, _ := status.Check(cause.CheckMembership)
	f.Running, f.Fenced = status.Node != "", check.State == api.Err
	f.Name, f.Cluster = cmp.Or(status.Node, f.Name), cmp.Or(status.Cluster, f.Cluster)
	return f, nil
}

func parseFacts(text string) Facts {
	values := map[string]string{}
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		values[key] = value
	}
	var identity membership.Identity
	_ = json.Unmarshal([]byte(values["identity"]), &identity) // stays zero if the machine has no identity
	f := Facts{
		OS: values["os"], Arch: goArch(values["machine"]), Kernel: values["kernel"], Containerd: values["containerd"],
		Systemd: values["systemd"] != "", OpenRC: values["openrc"] != "",
		Version: values["stellar"], Release: values["release"], Archive: values["archive"] != "", Newer: values["newer"] != "",
		Name: cmp.Or(identity.Name, values["hostname"]), NodeID: string(identity.ID), programs: map[string]bool{},
	}
	for key, value := range values {
		f.programs[key] = value == "yes"
	}
	if block, _ := pem.Decode([]byte(strings.ReplaceAll(values["certificate"], "|", "\n"))); block != nil {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			id, _ := pki.IdentityOf(cert) // zero for a foreign certificate
			f.Cluster = id.Cluster
		}
	}
	return f
}

// goArch converts an architecture name from uname, dpkg or rpm to its GOARCH value.
func goArch(name string) string {
	switch name {
	case "x86_64":
		return "amd64"
	case "aarch64":
		return "arm64"
	case "i386", "i586", "i686":
		return "386"
	case "ppc64el":
		return "ppc64le"
	case "armhf", "armel", "armv6l", "armv7l", "armv7hl", "armv8l":
		return "arm"
	}
	return name
}

// hasInit reports whether the machine runs an init system that Stellar supports.
func (f Facts) hasInit() bool { return f.Systemd || f.OpenRC }

// CheckRequirements returns an error that lists the machine's unmet requirements. A missing package is acceptable if
// InstallPackages can install it.
//
// If the agent is already running, only the operating system and kernel are checked. Such a machine does not need
// an init system, which only serves to install and start the agent. Its agent may also be using containerd from a
// location that Inspect does not search.
func (f Facts) CheckRequirements() error {
	if f.OS != "Linux" {
		return api.Errorf(api.CodeConflict, "%s runs %s, not Linux", f.Host, f.OS)
	}
	var problems, hints []string
	if versions.Older(f.Kernel, "5.10") {
		problems, hints = append(problems, "Linux "+f.Kernel+" is older than 5.10"), append(hints, "upgrade the kernel")
	}
	if !f.hasInit() && !f.Running {
		problems, hints = append(problems, "neither systemd nor OpenRC is running"), append(hints, "install Stellar and start `stellar agent` there first")
	}
	install := "install containerd 1.6 or newer there"
	switch {
	case f.Running, slices.Contains(f.MissingPackages(), "containerd"):
	case f.Containerd == "":
		problems, hints = append(problems, "containerd is not installed"), append(hints, install)
	case versions.Older(f.Containerd, "1.6"):
		problems, hints = append(problems, "containerd "+f.Containerd+" is older than 1.6"), append(hints, install)
	}
	if len(problems) == 0 {
		return nil
	}
	return api.Errorf(api.CodeConflict, "%s does not meet the requirements: %s", f.Host, strings.Join(problems, "; ")).WithHint(strings.Join(hints, "; "))
}

// CheckCluster returns an error if the machine belongs to a different cluster. A fenced machine is accepted, because it
// may have left that cluster; `cluster join` makes the final decision.
func (f Facts) CheckCluster(cluster string) error {
	if f.Cluster == "" || f.Cluster == cluster || f.Fenced {
		return nil
	}
	fix := "on " + f.Name + ": `stellar cluster leave`"
	if !f.Running {
		fix = hint.Start(hint.Agent).Then(hint.Run("stellar cluster leave")).On(f.Name).Quoted() +
			"; if that cluster is gone, " + hint.AsRoot("stellar agent reset").On(f.Name).Quoted()
	}
	return api.Errorf(api.CodeConflict, "%s is a member of another cluster, %s", f.Host, f.Cluster).WithHint(fix)
}

// CheckName checks that the machine can join under the given name. An empty name means the machine's current name.
//
// It returns an error if the machine is already a member under a different name, or if another member uses the name.
// The machine may reuse the name of the member that it replaces, which the caller passes in replace.
func (f Facts) CheckName(name, replace, cluster string, nodes []api.Node) error {
	name = cmp.Or(name, f.Name)
	for _, n := range nodes {
		same := n.ID == f.NodeID || f.Cluster == cluster && n.Name == f.Name
		switch {
		case n.Status == api.NodeRemoved:
		case same && n.Name != name:
			return api.Errorf(api.CodeConflict, "%s is already the member %s, and a member cannot be renamed", f.Host, n.Name).WithHint("leave out --name")
		case same, n.Name != name, n.Name == replace:
		case f.NodeID == "" && f.Running: // The machine may be that member, using a different data directory.
		default:
			return api.Errorf(api.CodeConflict, "the cluster already has a node named %s", name).
				WithHint("if this machine takes its place: " + api.HintRepeat("--replace "+name) + "; otherwise: " + api.HintRepeat("--name NAME"))
		}
	}
	return nil
}
