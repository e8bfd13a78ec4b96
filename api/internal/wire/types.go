package wire

import (
	"net/netip"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"stellar.io/stellar/api"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
	"stellar.io/stellar/ipam"
)

// goverter applies each function of this file to all fields that have the function's types. A zero value travels as an
// empty string or an absent message, and a malformed value is decoded as the zero value.

// validText replaces bytes that are not UTF-8. One such byte in a label would make a whole list unsendable.
func validText(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

// validTexts keeps an empty list of strings nil. All other empty lists are decoded as empty slices.
func validTexts(list []string) []string {
	if len(list) == 0 {
		return nil
	}
	return Each(list, validText)
}

func encodeInt32(n int) int32      { return int32(n) }
func decodeInt32(n int32) int      { return int(n) }
func encodeInt64(n int) int64      { return int64(n) }
func decodeInt64(n int64) int      { return int(n) }
func encodeUint32(n int) uint32    { return uint32(n) }
func decodeUint32(n uint32) int    { return int(n) }
func encodeUint16(n uint16) uint32 { return uint32(n) }
func decodeUint16(n uint32) uint16 { return uint16(n) }

func encodeAddr(a netip.Addr) string {
	if !a.IsValid() {
		return ""
	}
	return a.String()
}

func decodeAddr(s string) netip.Addr {
	a, _ := netip.ParseAddr(s)
	return a
}

func encodeAddrPort(a netip.AddrPort) string { return a.String() }

func decodeAddrPort(s string) netip.AddrPort {
	a, _ := netip.ParseAddrPort(s)
	return a
}

func encodePrefix(p netip.Prefix) string {
	if !p.IsValid() {
		return ""
	}
	return p.String()
}

func decodePrefix(s string) netip.Prefix {
	p, _ := netip.ParsePrefix(s)
	return p
}

func encodeKey(key [32]byte) []byte { return key[:] }

func decodeKey(b []byte) (key [32]byte) {
	if len(b) == len(key) {
		copy(key[:], b)
	}
	return key
}

func encodeTime(t time.Time) *timestamppb.Timestamp {
	if t.IsZero() {
		return nil
	}
	return timestamppb.New(t)
}

func decodeTime(m *timestamppb.Timestamp) time.Time {
	if m == nil {
		return time.Time{}
	}
	return m.AsTime()
}

func encodeDuration(d time.Duration) *durationpb.Duration {
	if d == 0 {
		return nil
	}
	return durationpb.New(d)
}

func decodeDuration(m *durationpb.Duration) time.Duration { return m.AsDuration() }

func encodeMillis(d api.Millis) *durationpb.Duration { return encodeDuration(time.Duration(d)) }
func decodeMillis(m *durationpb.Duration) api.Millis { return api.Millis(m.AsDuration()) }

var checkStates = map[api.CheckState]stellarv1.CheckState{
	api.OK:   stellarv1.CheckState_CHECK_STATE_OK,
	api.Warn: stellarv1.CheckState_CHECK_STATE_WARN,
	api.Err:  stellarv1.CheckState_CHECK_STATE_ERR,
}

func encodeCheckState(s api.CheckState) stellarv1.CheckState { return checkStates[s] }

// decodeCheckState counts a state that this program does not know as an error.
func decodeCheckState(m stellarv1.CheckState) api.CheckState {
	for state, encoded := range checkStates {
		if encoded == m {
			return state
		}
	}
	return api.Err
}

func encodeCaveat(c api.Caveat) *stellarv1.Caveat             { return fromCaveat(nilIfZero(c)) }
func encodePortTarget(t ipam.NameOwner) *stellarv1.PortTarget { return fromPortTarget(nilIfZero(t)) }

func nilIfZero[T comparable](v T) *T {
	var zero T
	if v == zero {
		return nil
	}
	return &v
}
