package nlx

import (
	"slices"
	"testing"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// TestAttrs checks that attrs skips padding, masks the flag bits of the type, and yields only the complete attributes
// of a truncated message.
func TestAttrs(t *testing.T) {
	t.Parallel()
	const header = 4
	message := slices.Concat(make([]byte, header), nl.NewRtAttr(1, []byte("a")).Serialize(), nl.NewRtAttr(2|unix.NLA_F_NESTED, []byte("bcde")).Serialize())
	for size := range len(message) + 1 {
		var got, want string
		for typ, v := range attrs(message[:size], header) {
			got += string(rune('0'+typ)) + string(v)
		}
		switch {
		case size == len(message):
			want = "1a2bcde"
		case size > header+unix.SizeofRtAttr:
			want = "1a"
		}
		if got != want {
			t.Errorf("%d bytes: got %q, want %q", size, got, want)
		}
	}
	for range attrs(make([]byte, 8), 0) {
		t.Fatal("an attribute of length 0 was yielded")
	}
}
