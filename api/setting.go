package api

import "stellar.io/stellar/ipam"

// SettingName begins the keys of names that were set: name/printer. The value has addresses
// with spaces between them, or one other name; empty: the name goes.
const SettingName = "name/"

// SettingRouter begins the keys of infrastructure routers: router/ID, by the node that sends
// packets for other nodes' containers there. The value is an address; empty: none.
const SettingRouter = "router/"

// The keys of IPv6.
const (
	// SettingIPv6 is on or off.
	SettingIPv6 = "ipv6"
	// SettingIPv6Prefix is a unique local prefix, of which the cluster uses the first /96. It stays
	// while IPv6 is off.
	SettingIPv6Prefix = "ipv6-prefix"
)

// Setting is one choice that holds for the whole cluster.
type Setting struct {
	// Key is one of the constants, encrypt (auto, remote or always) or relay (the name of the node by
	// which others that cannot be called reach each other; the cluster chooses it).
	Key   string `json:"key"`
	Value string `json:"value"`
	// Override is true for a DNS record that overrides the public record of its name. The agent decides that from the
	// name, so a change ignores the field.
	Override bool `json:"override,omitempty"`
	// Warning is set for a DNS record whose target has several owners, or whose pinned owner is gone. A change ignores
	// the field.
	Warning *CheckFinding `json:"warning,omitempty"`
	// Owner is the owner to which a DNS record is pinned. It is zero without a pin, and for a void one. A change ignores
	// the field.
	Owner ipam.NameOwner `json:"owner,omitzero"`
	// Pin selects one owner of the target in a change of a DNS record. It has the syntax of PortForwardSpec.Pin.
	Pin string `json:"pin,omitempty"`
}
