package noderules

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/rules"
)

// A container that restarts gets a new bridge port, which its discovery pin blocks like that of any other container. A
// running agent replaces the pin. Without an agent, the DNS server confirms the new port, although it has no privileges.
// It sends two UDP probes from the client's network namespace to the pinned address:
//
//  1. The first probe records the bridge port that leads to the address as a candidate.
//  2. The server asks Docker for the address of the pin's container.
//  3. If that is the pinned address, the second probe confirms the port, provided that the port is a candidate.
//
// A bridge port keeps its address for life. So a port that has existed before and after Docker's answer cannot belong to
// a container that has taken the address in between.

const (
	// pinOwnerSet stores each pin's container for the next agent. No rule uses it.
	pinOwnerSet = "discovery-owners"
	// pinProbeSet holds the destination ports of each pin's probes.
	pinProbeSet = "discovery-probes"
	// The rules add bridge ports to these sets.
	candidateSet, confirmedSet = "discovery-candidates", "discovery-confirmed"
	// The DNS server renews a confirmation every second. The long timeout keeps it in force if that server stops too.
	candidateTimeout, confirmedTimeout = time.Minute, 24 * time.Hour

	// probeSourcePort is the port of the DNS server's socket in a container, dnsrelay.Port.
	probeSourcePort = 147
	// Each of the two probes has a range of destination ports.
	firstCandidatePort, firstConfirmPort, probePortCount = 0x8000, 0xc000, 0x4000
)

// PinProbePorts returns the destination ports of the two probes for a container's short ID. The ports are a hash of the
// ID, so that the rules ignore a DNS server that takes another container for the pin's owner.
func PinProbePorts(container string) (candidate, confirm uint16) {
	hash := sha256.Sum256([]byte(container))
	candidate = firstCandidatePort + binary.BigEndian.Uint16(hash[0:])%probePortCount
	confirm = firstConfirmPort + binary.BigEndian.Uint16(hash[2:])%probePortCount
	return candidate, confirm
}

// admitRestarted returns rules for the frames that a discovery pin would block. The rules consume the probes, and let
// frames pass to a confirmed bridge port.
func (b *builder) admitRestarted() []rules.Rule {
	keyWith := func(last rules.Type) []rules.Type { return []rules.Type{rules.Ifname, rules.IPv4Addr, last} }
	owners := b.bridge.set(rules.Set{Name: pinOwnerSet, Key: keyWith(rules.Ifname)})
	probes := b.bridge.set(rules.Set{Name: pinProbeSet, Key: keyWith(rules.Port)})
	b.bridge.set(rules.Set{Name: candidateSet, Key: keyWith(rules.Ifname), Timeout: candidateTimeout})
	b.bridge.set(rules.Set{Name: confirmedSet, Key: keyWith(rules.Ifname), Timeout: confirmedTimeout})
	encode := func(port uint16) []byte { return binary.BigEndian.AppendUint16(nil, port) }
	for _, p := range b.DiscoveryPins {
		if p.Container == "" {
			continue
		}
		client, addr := rules.Name(p.Client), p.Addr.AsSlice()
		candidate, confirm := PinProbePorts(p.Container)
		owners[rules.Key(client, addr, rules.Name(p.Container))] = ""
		probes[rules.Key(client, addr, encode(candidate))] = ""
		probes[rules.Key(client, addr, encode(confirm))] = ""
	}
	probeIn := func(firstPort uint16) rules.Expr {
		inRange := rules.DestPort.And(encode(^uint16(probePortCount-1)), nil).Is(encode(firstPort)...)
		return slices.Concat(rules.Protocol.Is(unix.IPPROTO_UDP), rules.SourcePort.Is(encode(probeSourcePort)...),
			inRange, rules.In(pinProbeSet, rules.InName, rules.Destination, rules.DestPort))
	}
	path := []rules.Value{rules.InName, rules.Destination, rules.OutName}
	return []rules.Rule{
		rule("record the bridge port of the DNS server's first probe", rules.CarriesIP(), probeIn(firstCandidatePort), rules.Refresh(candidateSet, path...), rules.Drop()),
		rule("confirm the bridge port of the DNS server's second probe", rules.CarriesIP(), probeIn(firstConfirmPort), rules.In(candidateSet, path...), rules.Refresh(confirmedSet, path...), rules.Drop()),
		rule("pass packets to the address's restarted owner", rules.CarriesIP(), rules.In(confirmedSet, path...), rules.Return()),
	}
}
