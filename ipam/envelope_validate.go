package ipam

import (
	"errors"
	"fmt"
	"strings"
)

// Validate makes the checks that do not depend on the state, before an envelope is written to the log. It returns
// ErrInvalid if a string is too long or an operator's command is malformed. The error never quotes an oversized string.
// Apply does not call Validate.
//
// Commands for leases and services are checked only for size. Nodes send them in batches, and one bad container must
// not block the rest of its batch.
func (e Envelope) Validate() error {
	if err := checkSize("node id", string(e.Request.Node), maxID); err != nil {
		return err
	}
	for _, c := range e.Commands {
		if err := checkSizes(c); err != nil {
			return err
		}
		if err := checkContent(c); err != nil {
			return err
		}
	}
	return nil
}

func checkSize(what, text string, limit int) error {
	if len(text) > limit {
		return fmt.Errorf("%w: %s is too long: %d bytes (maximum %d)", ErrInvalid, what, len(text), limit)
	}
	return nil
}

func checkNodeSize(id NodeID) error      { return checkSize("node id", string(id), maxID) }
func checkNetworkSize(name string) error { return checkSize("network name", name, maxNetworkName) }

func (a AllowFrom) checkSize() error {
	return checkSize("list of sources", string(a), maxAllowFromText)
}

func (f Fence) checkSizes() error {
	return errors.Join(checkNetworkSize(f.Subnet.Network), checkNodeSize(f.Node))
}

func (o Owner) checkSizes() error {
	return errors.Join(checkSize("containerd namespace", o.Namespace, maxNamespace), checkSize("container id", o.ID, maxOwnerID),
		checkSize("interface name", o.Interface, maxInterface))
}

func (g Grant) checkSizes() error {
	return errors.Join(checkNetworkSize(g.From), checkNetworkSize(g.To))
}

func (c RegisterNode) checkSizes() error {
	return errors.Join(checkNodeSize(c.Node), checkSize("node name", c.Name, maxName), checkSize("machine id", c.MachineID, maxText),
		checkSize("node address", c.Address, maxText), checkSize("version", string(c.Version), maxText))
}

// checkSizes checks the length of every string in a command. A test fails if a string field is not covered here.
func checkSizes(c Command) error {
	switch c := c.(type) {
	case BindLease:
		return errors.Join(c.Fence.checkSizes(), c.Owner.checkSizes(), checkSize("host name", c.Hostname, maxHostname))
	case MarkLease:
		return errors.Join(c.Fence.checkSizes(), c.Owner.checkSizes())
	case ReleaseLease:
		return errors.Join(c.Fence.checkSizes(), c.Owner.checkSizes())
	case FreeLease:
		return errors.Join(c.Fence.checkSizes(), c.Owner.checkSizes())
	case SetService:
		return errors.Join(c.Fence.checkSizes(), c.Owner.checkSizes(), checkSize("service name", c.Name, maxHostname))
	case SetLeaseNames:
		return c.checkSizes()
	case ClaimHeld:
		return c.checkSizes()
	case ReclaimNetwork:
		return c.checkSizes()
	case ReportRevoked:
		return c.checkSizes()
	case ClaimSubnet:
		return errors.Join(checkNodeSize(c.Node), checkNetworkSize(c.Network))
	case ReleaseSubnet:
		return checkNetworkSize(c.Network)
	case ReserveAddress:
		return errors.Join(checkNodeSize(c.Node), checkNetworkSize(c.Network), checkSize("reason", c.Reason, maxText))
	case UnreserveAddress:
		return errors.Join(checkNodeSize(c.Node), checkNetworkSize(c.Network))
	case InitCluster:
		return errors.Join(checkSize("cluster id", c.ClusterID, maxID), checkNetworkSize(c.Network), c.AllowFrom.checkSize())
	case RegisterNode:
		return c.checkSizes()
	case JoinNode:
		return errors.Join(c.checkSizes(), checkSize("token id", c.TokenID, maxID), checkNetworkSize(c.Network), checkSize("node name", c.Replace, maxName))
	case JoinRouter:
		return errors.Join(c.checkSizes(), checkSize("token id", c.TokenID, maxID))
	case UpdateNode:
		return RegisterNode{Node: c.Node, Address: c.Address, Version: c.Version}.checkSizes()
	case DrainNode:
		return checkNodeSize(c.Node)
	case SetVoters:
		return checkNodeSize(c.Node)
	case SetEncrypt:
		return checkSize("value of encrypt", c.Value, maxID)
	case RemoveNode:
		return checkNodeSize(c.Node)
	case SetFacts:
		return errors.Join(checkNodeSize(c.Node), checkSize("LAN id", c.LAN, maxID), checkSize("list of LANs", string(c.UnreachedFrom), MaxLANs*(maxID+1)))
	case CreateToken:
		return checkSize("token id", c.ID, maxID)
	case RevokeToken:
		return checkSize("token id", c.ID, maxID)
	case Set:
		return errors.Join(checkSize("name", strings.TrimPrefix(c.Key, SettingName), maxHostname), checkSize("value", c.Value, maxNameValue))
	case SetOverride:
		return errors.Join(checkSize("name", c.Name, maxHostname), checkSize("value", c.Value, maxNameValue))
	case PinRecord:
		return c.checkSizes()
	case VoidRecordPin:
		return errors.Join(checkNodeSize(c.Node), checkSize("name", c.Name, maxHostname))
	case AddClient:
		return errors.Join(c.checkSizes(), checkSize("client name", c.Name, maxName))
	case RemoveClient:
		return errors.Join(checkNodeSize(c.Node), checkSize("client name", c.Name, maxName))
	case CreateNetwork:
		return errors.Join(checkNetworkSize(c.Name), checkSize("list of namespaces", c.Namespaces, maxNamespaces), c.AllowFrom.checkSize(),
			checkSize("node name", c.Exit, maxName))
	case SetNetwork:
		return errors.Join(checkNetworkSize(c.Name), checkSize("list of namespaces", c.Namespaces, maxNamespaces), c.AllowFrom.checkSize(),
			checkSize("node name", c.exitOr(""), maxName))
	case GrowNetwork:
		return c.checkSizes()
	case UpProject:
		return c.checkSizes()
	case SetPlacement:
		return c.checkSizes()
	case AddPortForward:
		return c.checkSizes()
	case AddPinnedPortForward:
		return c.checkSizes()
	case PinPortForward:
		return c.checkSizes()
	case UpdatePortPin:
		return c.checkSizes()
	case RemovePortForward:
		return checkSize("node name", c.Node, maxName)
	case DownProject:
		return checkProjectSizes(c.Node, c.Project, c.Networks)
	case RemoveNetwork:
		return checkNetworkSize(c.Name)
	case AllowNetwork:
		return c.checkSizes()
	case DenyNetwork:
		return c.checkSizes()
	}
	return nil
}

// checkContent runs the part of a command's validation that does not depend on the state.
func checkContent(c Command) error {
	switch c := c.(type) {
	case CreateNetwork:
		return c.validate()
	case UpProject:
		return c.validate()
	case SetPlacement:
		return c.validate()
	case AddPortForward:
		return c.validate()
	case AddPinnedPortForward:
		return c.validate()
	case PinPortForward:
		return c.validate()
	case UpdatePortPin:
		return c.validate()
	case RemovePortForward:
		return asInvalid(c.validate())
	case DownProject:
		return checkProjectName(c.Project)
	case SetNetwork:
		return c.validate()
	case AllowNetwork:
		return asInvalid(c.validate())
	case DenyNetwork:
		return asInvalid(c.validate())
	case Set:
		if name, ok := strings.CutPrefix(c.Key, SettingName); ok {
			return asInvalid(checkRecord(name, c.Value))
		}
	case SetOverride:
		return asInvalid(c.validate())
	case PinRecord:
		return c.validate()
	case SetVoters:
		return c.validate()
	case SetEncrypt:
		return c.validate()
	case SetIPv6:
		return c.validate()
	case AddClient:
		return asInvalid(c.validate())
	case ReclaimNetwork:
		return c.validate()
	case ReportRevoked:
		return c.validate()
	case ReserveAddress:
		return c.validate()
	case CreateToken:
		return Token{ID: c.ID, SecretHash: c.SecretHash, Role: c.Role, Expires: c.Expires}.validate()
	case RegisterNode:
		return c.validate()
	case JoinNode:
		return c.validate()
	case JoinRouter:
		return c.validate()
	case UpdateNode:
		return c.validate()
	case SetFacts:
		return asInvalid(c.validate())
	}
	return nil
}

// asInvalid wraps err in ErrInvalid. It returns nil if err is nil.
func asInvalid(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrInvalid, err)
}
