package nerdctl

import (
	"strings"
	"testing"
)

func TestComposeLog(t *testing.T) {
	t.Parallel()
	const in = `time="x" level=info msg="Running [nerdctl run -e=PASSWORD=a\"b\nc]"
time="x" level=warning msg="found 2 orphaned containers: [a b]"
time="x" level=info msg="Creating container \"a\""
time="x" level=warning msg=odd error=cause
time="x" level=warning msg=odd error=cause
a line of a build
time="x" level=fatal msg="no newline"`
	const want = "Creating container \"a\"\nwarning: odd error=cause\na line of a build\nnerdctl: no newline\n"
	var out strings.Builder
	log := composeLog{To: &out}
	for i := range len(in) {
		if _, err := log.Write([]byte(in[i : i+1])); err != nil {
			t.Fatal(err)
		}
	}
	log.Flush()
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", &out, want)
	}
}
