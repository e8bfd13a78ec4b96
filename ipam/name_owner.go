package ipam

import (
	"cmp"
	"errors"
	"fmt"
)

// PortTargetLevel is the Level from which each new port has a pin with a namespace, and may be masqueraded.
const PortTargetLevel = 9

// DefaultNamespace is the NameOwner.Namespace of the containers in containerd's default namespace, and of Docker's.
const DefaultNamespace = "default"

// PortTarget is the former name of NameOwner. It remains for programs that import this package.
type PortTarget = NameOwner

// NameOwner identifies what a name stands for, in terms that outlast a container and a node's ID. It is a service with
// its replicas, a single container, or an external service. Forwarded ports and DNS records are pinned to a NameOwner.
type NameOwner struct {
	Node    string `json:"node"` // the node's name
	Project string `json:"project,omitempty"`
	Service string `json:"service,omitempty"`
	// Name is the name of the container or the external service. It is empty for a project's service.
	Name     string `json:"name,omitempty"`
	External bool   `json:"external,omitempty"` // the target is an external service
	// ByLabel is true if Service is the value of the label stellar.io/service. The target is then every container of
	// Namespace with that label, and the other fields describe one of those containers.
	ByLabel bool `json:"byLabel,omitempty"`
	// Connected is stored in the pins of levels 7 and 8, and has no effect.
	Connected bool `json:"connected,omitempty"`
	// Namespace is the target's namespace of containerd. It is empty in the pins of levels 7 and 8.
	Namespace string `json:"namespace,omitempty"`
}

// String returns a text such as "service web of project shop on node home".
func (t NameOwner) String() string {
	where := " on node " + t.Node
	if t.Namespace != "" && t.Namespace != DefaultNamespace && !t.External {
		where = " in namespace " + t.Namespace + where
	}
	switch {
	case t.External:
		return "external service " + t.Name + where
	case t.ByLabel && t.Project == "":
		return "service " + t.Service + where
	case t.Name != "":
		return "container " + t.Name + where
	case t.Service != "":
		return "service " + t.Service + " of project " + t.Project + where
	}
	return "node " + t.Node
}

// IsSame reports whether t and other describe one target, whose labels or networks may have changed.
func (t NameOwner) IsSame(other NameOwner) bool {
	sameName := t.Name == other.Name && (t.Name != "" || t.Service == other.Service)
	samePlace := t.Node == other.Node && t.sharesNamespace(other)
	return samePlace && t.External == other.External && t.Project == other.Project && sameName
}

// SharesLabel reports whether t and other are in one namespace, and have the same label stellar.io/service.
func (t NameOwner) SharesLabel(other NameOwner) bool {
	return t.ByLabel && other.ByLabel && t.Service == other.Service && t.sharesNamespace(other)
}

// sharesNamespace reports whether both targets may be in one namespace. An unknown namespace matches each namespace.
func (t NameOwner) sharesNamespace(other NameOwner) bool {
	return t.Namespace == "" || other.Namespace == "" || t.Namespace == other.Namespace
}

// mayBecome reports whether a pin can follow its target from t to next. The listener knows more about both targets, so
// this rule only limits what a faulty listener can do.
func (t NameOwner) mayBecome(next NameOwner) bool {
	switch {
	case t.ByLabel:
		return t.SharesLabel(next)
	case t.Name != "":
		return t.IsSame(next)
	}
	return t.Project == next.Project && (t.Service == next.Service || next.ByLabel)
}

func (t NameOwner) checkSizes() error {
	return errors.Join(checkSize("node name", t.Node, maxName), checkSize("project name", t.Project, maxHostname),
		checkSize("service name", t.Service, maxHostname), checkSize("target name", t.Name, maxHostname),
		checkSize("namespace", t.Namespace, maxHostname))
}

func (t NameOwner) validate() error {
	isNamed := t.Name != "" || t.Project != "" && t.Service != ""
	if !isNamed {
		return fmt.Errorf("the target of a pin on node %.64q needs a name, or a project and a service", t.Node)
	}
	return cmp.Or(
		checkName("node name", t.Node),
		checkOptionalWord("project name", t.Project, maxHostname),
		checkOptionalWord("service name", t.Service, maxHostname),
		checkOptionalWord("container name", t.Name, maxHostname),
		checkOptionalWord("containerd namespace", t.Namespace, maxHostname),
	)
}
