package events

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/typeurl/v2"
	"google.golang.org/protobuf/types/known/anypb"

	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

// spec is the part of the OCI runtime spec that matters here.
type spec struct {
	Hostname    string            `json:"hostname"`
	Annotations map[string]string `json:"annotations"`
	Root        struct {
		Path string `json:"path"`
	} `json:"root"`
	Mounts  []specMount `json:"mounts"`
	Process struct {
		Terminal bool `json:"terminal"`
	} `json:"process"`
	Linux *struct {
		MountLabel string `json:"mountLabel"`
		Namespaces []struct {
			Type string `json:"type"`
			Path string `json:"path"`
		} `json:"namespaces"`
	} `json:"linux"`
}

type specMount struct {
	Destination string   `json:"destination"`
	Source      string   `json:"source"`
	Type        string   `json:"type"`
	Options     []string `json:"options"`
}

// keepsData applies workload.KeepsData to a mount of the spec.
func (m specMount) keepsData() bool {
	isBind := m.Type == "bind" || slices.Contains(m.Options, "bind") || slices.Contains(m.Options, "rbind")
	isReadOnly := slices.Contains(m.Options, "ro") || slices.Contains(m.Options, "rro")
	return isBind && workload.KeepsData(workload.Mount{Source: m.Source, Target: m.Destination, ReadOnly: isReadOnly})
}

// readSpec fills what the spec says. containerd stores it as JSON whatever the
// type's URL is called.
func (c *Container) readSpec(stored typeurl.Any) error {
	if len(stored.GetValue()) == 0 {
		return errors.New("the container has no OCI spec")
	}
	var s spec
	if err := json.Unmarshal(stored.GetValue(), &s); err != nil {
		return fmt.Errorf("spec %q: %w", stored.GetTypeUrl(), err)
	}
	c.Hostname, c.Annotations = s.Hostname, s.Annotations
	if s.Hostname == s.Annotations[storedHostnameAnnotation] {
		c.Hostname, c.StoredHostname = "", s.Hostname
	}
	c.UserRoot = c.UserRoot || filepath.IsAbs(s.Root.Path) // a snapshot's is "rootfs", in the bundle
	for _, m := range s.Mounts {
		if m.keepsData() {
			c.WritableMounts = append(c.WritableMounts, m.Source)
		}
		switch filepath.Clean(m.Destination) {
		case "/etc/resolv.conf":
			c.ResolvConf = m.Source
		case "/etc/hosts":
			c.Hosts = m.Source
		}
	}
	if s.Linux == nil {
		return errors.New("the spec has no linux section")
	}
	c.NetNS = NetNSHost
	for _, ns := range s.Linux.Namespaces {
		if ns.Type == "uts" {
			c.NewUTS = ns.Path == ""
		}
		if ns.Type != "network" {
			continue
		}
		c.NetNS, c.NetNSPath = NetNSNew, ""
		if ns.Path != "" {
			c.NetNS, c.NetNSPath = NetNSPath, ns.Path
		}
	}
	return nil
}

// mountLabel returns the spec's SELinux label for mounts, "" without one.
func mountLabel(stored typeurl.Any) string {
	var s spec
	if json.Unmarshal(stored.GetValue(), &s) != nil || s.Linux == nil {
		return ""
	}
	return s.Linux.MountLabel
}

func hasTerminal(stored typeurl.Any) bool {
	var s spec
	return json.Unmarshal(stored.GetValue(), &s) == nil && s.Process.Terminal
}

// withNetNS returns a spec that joins the network namespace at path in place of another. It keeps
// the fields that it does not know.
func withNetNS(stored typeurl.Any, path string) ([]byte, error) {
	var c Container
	if err := c.readSpec(stored); err != nil {
		return nil, err
	}
	old := []byte(strconv.Quote(c.NetNSPath))
	if c.NetNS != NetNSPath || !bytes.Contains(stored.GetValue(), old) {
		return nil, errors.New("the container joins no network namespace")
	}
	return bytes.ReplaceAll(stored.GetValue(), old, []byte(strconv.Quote(path))), nil
}

// ctrCNI is the record extension of `ctr run --cni`.
const ctrCNI = "ctr.cni-containerd.metadata"

// hasCNI reports whether a CNI client gives the container a network. A label
// that cannot be read counts as one: then nothing is put in its way.
func hasCNI(labels map[string]string, extensions map[string]*anypb.Any) bool {
	if ext, ok := extensions[ctrCNI]; ok {
		var meta struct{ EnableCni *bool }
		if json.Unmarshal(ext.GetValue(), &meta) != nil || meta.EnableCni == nil || *meta.EnableCni {
			return true
		}
	}
	list, ok := labels[nerdctlstate.Networks]
	if !ok || list == "" {
		return false
	}
	var networks []string
	if err := json.Unmarshal([]byte(list), &networks); err != nil {
		return true
	}
	for _, n := range networks {
		switch {
		case n == "", n == "none", n == "host", strings.HasPrefix(n, "container:"), strings.HasPrefix(n, "ns:"):
		default:
			return true
		}
	}
	return false
}
