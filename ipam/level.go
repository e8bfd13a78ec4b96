package ipam

import (
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// A member stops at an entry that it cannot read, so nothing new is written before every
// member can read it. What a member can read is its level: a number that grows when
// commands, fields or values are added to ipam.proto. Package raftstore refuses an entry
// of a level that some member lacks (ErrOldMember). The first entry of a level raises the
// cluster to it (Cluster.Level), for good: it is in every member's log.

// Level is what this program can read and write. Level 1 is that of the first programs.
const Level = 10

// since has the level of each field, command and enum value of ipam.proto that is not of
// level 1, by its full name: a command is a field of message Command. A test fails as
// long as a new one is missing here.
var since = map[protoreflect.FullName]int{
	"stellar.ipam.v1.Command.join_router":    2,
	"stellar.ipam.v1.Command.set_facts":      2,
	"stellar.ipam.v1.Command.set":            2,
	"stellar.ipam.v1.Command.add_client":     2,
	"stellar.ipam.v1.Command.remove_client":  2,
	"stellar.ipam.v1.OWNER_KIND_CLIENT":      2,
	"stellar.ipam.v1.Command.set_service":    2,
	"stellar.ipam.v1.Command.create_network": 2,
	"stellar.ipam.v1.Command.set_network":    2,
	"stellar.ipam.v1.Command.remove_network": 2,
	"stellar.ipam.v1.Command.allow_network":  2,
	"stellar.ipam.v1.Command.deny_network":   2,

	"stellar.ipam.v1.InitCluster.allow_from":   AllowFromLevel,
	"stellar.ipam.v1.CreateNetwork.allow_from": AllowFromLevel,
	"stellar.ipam.v1.SetNetwork.allow_from":    AllowFromLevel,
	"stellar.ipam.v1.Command.set_lease_names":  leaseNamesLevel,
	"stellar.ipam.v1.Command.reclaim_network":  revisionLevel,
	"stellar.ipam.v1.Command.report_revoked":   revisionLevel,
	"stellar.ipam.v1.JoinNode.resume":          revisionLevel,
	"stellar.ipam.v1.Command.grow_network":     growthLevel,
	"stellar.ipam.v1.Command.up_project":       growthLevel,
	"stellar.ipam.v1.Command.down_project":     growthLevel,
	"stellar.ipam.v1.Command.set_ipv6":         IPv6Level,
	"stellar.ipam.v1.SetFacts.no_ipv6":         IPv6Level,

	"stellar.ipam.v1.Command.set_placement": placementLevel,
	"stellar.ipam.v1.ProjectNetwork.former": placementLevel,
	"stellar.ipam.v1.CreateNetwork.docker":  placementLevel,

	"stellar.ipam.v1.Command.add_port_forward":    portForwardLevel,
	"stellar.ipam.v1.Command.remove_port_forward": portForwardLevel,
	"stellar.ipam.v1.ReportRevoked.port":          portForwardLevel,

	"stellar.ipam.v1.UpProject.closed": closedProjectLevel,

	"stellar.ipam.v1.CreateNetwork.discovery": DiscoveryLevel,
	"stellar.ipam.v1.SetNetwork.discovery":    DiscoveryLevel,

	"stellar.ipam.v1.AddPortForward.allow_from": PortAllowFromLevel,

	"stellar.ipam.v1.Command.set_override": OverrideLevel,

	"stellar.ipam.v1.CreateNetwork.exit":         ExitLevel,
	"stellar.ipam.v1.SetNetwork.exit":            ExitLevel,
	"stellar.ipam.v1.ReportRevoked.exit_network": ExitLevel,
	"stellar.ipam.v1.ReportRevoked.exit_node":    ExitLevel,

	"stellar.ipam.v1.Command.pin_port_forward": PortPinLevel,

	"stellar.ipam.v1.Command.add_pinned_port_forward": ChosenPinLevel,
	"stellar.ipam.v1.Command.set_voters":              VotersLevel,

	"stellar.ipam.v1.AddPinnedPortForward.namespace":  PortTargetLevel,
	"stellar.ipam.v1.AddPinnedPortForward.masquerade": PortTargetLevel,
	"stellar.ipam.v1.Command.update_port_pin":         PortTargetLevel,

	"stellar.ipam.v1.Command.set_encrypt": EncryptLevel,

	"stellar.ipam.v1.SetLeaseNames.ports":      NamedPortsLevel,
	"stellar.ipam.v1.SetLeaseNames.http_probe": NamedPortsLevel,
	"stellar.ipam.v1.SetLeaseNames.hostname":   LeaseHostnameLevel,

	"stellar.ipam.v1.SetFacts.unreached_from": UnreachedLevel,

	"stellar.ipam.v1.ReserveAddress.unicode_reason": unicodeReasonLevel,

	"stellar.ipam.v1.Command.pin_record":      RecordPinLevel,
	"stellar.ipam.v1.Command.void_record_pin": RecordPinLevel,
}

// MembersHaveLevel reports whether the cluster has a level already, or all members that read the log can read it.
func (s *State) MembersHaveLevel(level int) bool {
	if int(s.cluster.Level) >= level {
		return true
	}
	for n := range s.Nodes() {
		if !n.Removed && n.Role != RoleRouter && n.Version.Level() < level {
			return false
		}
	}
	return true
}

// need is the highest level among what an entry holds, and what needs it.
type need struct {
	level int
	what  protoreflect.FullName
}

func (n *need) note(name protoreflect.FullName) {
	if l := since[name]; l > n.level {
		n.level, n.what = l, name
	}
}

// EntryLevel returns the level that a member needs to read an encoded Envelope, and what
// in it needs that, for people. Its error wraps ErrUnknownCommand.
func EntryLevel(data []byte) (level int, what string, err error) {
	_, n, err := decodeEntry(data)
	return n.level, string(n.what.Name()), err
}

// Version is what a member says of its program: the text of its build and, from level 2
// on, its level behind it. Programs of level 1 pass it on as any other text.
type Version string

const (
	levelMark = " (level "
	levelEnd  = ")"
)

// VersionOf returns what a node with this program and the given build says of itself.
func VersionOf(build string) Version { return versionAt(build, Level) }

func versionAt(build string, level int) Version {
	if level < 2 {
		return Version(build)
	}
	mark := fmt.Sprint(levelMark, level, levelEnd)
	return Version(build[:min(len(build), maxText-len(mark))] + mark)
}

// String returns the build alone.
func (v Version) String() string {
	build, _ := v.split()
	return build
}

// Level returns what the member's program can read.
func (v Version) Level() int {
	_, level := v.split()
	return level
}

func (v Version) split() (build string, level int) {
	text, ok := strings.CutSuffix(string(v), levelEnd)
	at := strings.LastIndex(text, levelMark)
	if !ok || at < 0 {
		return string(v), 1
	}
	level, err := strconv.Atoi(text[at+len(levelMark):])
	if err != nil || level < 2 {
		return string(v), 1
	}
	return text[:at], level
}
