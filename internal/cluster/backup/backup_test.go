package backup

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/ipam"
)

func TestReadRefusesEveryDamage(t *testing.T) {
	t.Parallel()
	want := &File{
		Created: time.Unix(1_800_000_000, 0).UTC(), Node: ipam.NodeID(strings.Repeat("a", 32)),
		CACert: []byte("certificate"), CAKey: []byte("key"), TunnelKey: []byte("tunnel"), Snapshot: []byte("state"),
	}
	var b bytes.Buffer
	if err := want.Write(&b); err != nil {
		t.Fatal(err)
	}
	file := b.Bytes()
	if got, err := Read(bytes.NewReader(file)); err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("read back: %+v, %v", got, err)
	}
	for i := range file {
		if _, err := Read(bytes.NewReader(file[:i])); !errors.Is(err, ErrTruncated) {
			t.Errorf("cut after %d bytes: %v", i, err)
		}
		flipped := slices.Clone(file)
		flipped[i] ^= 1
		if _, err := Read(bytes.NewReader(flipped)); err == nil {
			t.Errorf("a flipped bit in byte %d is not noticed", i)
		}
	}
	newer := slices.Clone(file)
	newer[len(Magic)+3]++
	for wantErr, input := range map[error][]byte{ErrVersion: newer, ErrFormat: []byte("text"), ErrChecksum: append(slices.Clone(file), 0)} {
		if _, err := Read(bytes.NewReader(input)); !errors.Is(err, wantErr) {
			t.Errorf("got %v, want %v", err, wantErr)
		}
	}
}
