package runline

import (
	"strings"
	"testing"
)

const ours = "--label stellar.io/network="

func parse(t *testing.T, line string) Line {
	t.Helper()
	r, err := Parse(strings.Fields(line))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestGlobal(t *testing.T) {
	t.Parallel()
	r := parse(t, "-dn prod --debug --name x --data-root /d --experimental=false --detach=false nginx --namespace other")
	if got, want := strings.Join(r.Global(), " "), "--namespace=prod --debug --data-root=/d --experimental=false"; got != want || r.Detached() {
		t.Errorf("got %s, detached %t; want %s", got, r.Detached(), want)
	}
}
