package firewall

import (
	"encoding/json"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/noderules/layout"
)

func nftMatch(body json.RawMessage) match {
	var m struct {
		Op    string
		Left  json.RawMessage
		Right json.RawMessage
	}
	if json.Unmarshal(body, &m) != nil {
		return match{}
	}
	out := keyed(m.Left)
	out.negate = m.Op == "!="
	if m.Op != "==" && m.Op != "!=" && m.Op != "in" {
		if ports, ok := portRange(m.Op, m.Right); ok && out.selectsPort() {
			out.values = []value{ports}
			return out
		}
		if out.part { // Whatever the operator, the comparison matches some packets.
			return match{part: true, protocol: out.protocol}
		}
		return match{}
	}
	out.values = valuesOf(m.Right)
	if out.part && slices.Equal(out.values, []value{{word: "syn"}}) { // Only the TCP flags can have this value.
		out.key, out.values = keyFirstPacket, []value{{word: "true"}}
	}
	if out.key == "ct label" && slices.ContainsFunc(out.values, isForeignLabel) {
		return match{}
	}
	return out
}

// isForeignLabel reports whether v is a conntrack label other than Stellar's labels for forwarded ports and exits. A
// match on such a label cannot be evaluated, because this package does not know which packets carry it.
func isForeignLabel(v value) bool {
	known := []int{publish.ListenerLabel, publish.TargetLabel, layout.VisitorLabel, layout.ExitClientLabel}
	return !slices.ContainsFunc(known, func(label int) bool { return v.word == strconv.Itoa(label) })
}

// keyed parses the left side of an nftables match, which selects a field of the packet.
func keyed(left json.RawMessage) match {
	var e struct {
		Meta    *struct{ Key string }
		Payload *struct{ Protocol, Field string }
		Ct      *struct{ Key, Dir string }
		Fib     *struct {
			Result string
			Flags  json.RawMessage // a string or a list of strings
		}
		Exthdr *struct{ Field string }
		Numgen json.RawMessage
		Concat []json.RawMessage
		And    []json.RawMessage `json:"&"`
	}
	if json.Unmarshal(left, &e) != nil {
		return match{}
	}
	switch {
	case e.Meta != nil:
		return metaKey(e.Meta.Key)
	case e.Payload != nil:
		return payloadKey(e.Payload.Protocol, e.Payload.Field)
	case e.Ct != nil && (e.Ct.Key == "state" || e.Ct.Key == "status" || e.Ct.Key == "label"):
		return match{key: "ct " + e.Ct.Key}
	case e.Ct != nil && e.Ct.Key == "proto-dst" && e.Ct.Dir == "original":
		return match{key: "ct original dport", part: true}
	case e.Fib != nil && e.Fib.Result == "type":
		return match{key: map[string]string{"daddr": "dst type", "saddr": "src type"}[strings.Trim(string(e.Fib.Flags), "[\" ]")]}
	case e.Concat != nil:
		var m match
		for _, part := range e.Concat {
			m.parts = append(m.parts, keyed(part))
		}
		return m
	case e.Exthdr != nil && e.Exthdr.Field != "":
		return match{protocol: withExtensionHeader}
	case e.Numgen != nil:
		return match{part: true}
	case len(e.And) > 0 && keyed(e.And[0]).part:
		return keyed(e.And[0])
	}
	return match{}
}

func metaKey(key string) match {
	switch key {
	case "iif":
		return match{key: "iifname"}
	case "oif":
		return match{key: "oifname"}
	case "iifname", "oifname", "iifgroup", "oifgroup", "protocol", "nfproto", "pkttype":
		return match{key: key}
	case "l4proto":
		return match{key: key, part: true}
	case "length", "day", "hour", "time", "random":
		return match{part: true}
	}
	return match{}
}

func payloadKey(protocol, field string) match {
	switch protocol {
	case "ether":
		switch field {
		case "saddr", "daddr":
			return match{key: "ether " + field}
		case "type":
			return match{key: "protocol"}
		}
	case "ip", "ip6":
		if field == "saddr" || field == "daddr" {
			return match{key: "ip " + field, protocol: protocol}
		}
		if field == "protocol" || field == "nexthdr" {
			return match{key: "l4proto", part: true, protocol: protocol}
		}
		return match{part: true, protocol: protocol}
	case "tcp", "udp", "th", "sctp", "udplite", "dccp", "esp", "ah", "comp":
		if field == "dport" && (protocol == "tcp" || protocol == "udp" || protocol == "th") {
			return match{key: protocol + " dport", part: true, protocol: "inet"}
		}
		return match{part: true, protocol: "inet"}
	case "icmp", "igmp":
		return match{part: true, protocol: "ip"}
	case "icmpv6":
		return match{part: true, protocol: "ip6"}
	case "arp":
		return match{part: true, protocol: "arp"}
	case "vlan":
		return match{part: true, protocol: "8021q"}
	}
	return match{}
}

// valuesOf reads the right side of a match, or the elements of a set.
func valuesOf(raw json.RawMessage) []value {
	if len(raw) == 0 {
		return nil
	}
	var word string
	if json.Unmarshal(raw, &word) == nil {
		return []value{valueOf(word)}
	}
	var number json.Number
	if json.Unmarshal(raw, &number) == nil {
		return []value{{word: number.String()}}
	}
	var list []json.RawMessage
	if json.Unmarshal(raw, &list) == nil {
		var out []value
		for _, e := range list {
			out = append(out, valuesOf(e)...)
		}
		return out
	}
	var e struct {
		Set    json.RawMessage
		Prefix *struct {
			Addr string
			Len  int
		}
		Range  []json.RawMessage
		Concat json.RawMessage
		Elem   *struct{ Val json.RawMessage }
	}
	if json.Unmarshal(raw, &e) != nil {
		return nil
	}
	switch {
	case e.Set != nil:
		return valuesOf(e.Set)
	case e.Concat != nil:
		return []value{{parts: new(valuesOf(e.Concat))}}
	case e.Elem != nil:
		return valuesOf(e.Elem.Val)
	case e.Prefix != nil:
		if p, err := netip.ParsePrefix(e.Prefix.Addr + "/" + strconv.Itoa(e.Prefix.Len)); err == nil {
			return []value{{block: p}}
		}
	case len(e.Range) == 2:
		lo, hi := valuesOf(e.Range[0]), valuesOf(e.Range[1])
		if len(lo) != 1 || len(hi) != 1 {
			return nil
		}
		if lo[0].lo.IsValid() && hi[0].lo.IsValid() {
			return []value{{lo: lo[0].lo, hi: hi[0].hi}}
		}
		if !lo[0].lo.IsValid() && !hi[0].lo.IsValid() {
			return []value{{word: lo[0].word + "-" + hi[0].word}}
		}
	}
	return nil
}
