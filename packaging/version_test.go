package packaging

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/need"
)

// buildEpoch is the time of all files of packages made here.
const buildEpoch = "1700000000"

// TestVersion: what dpkg thinks of the order of our versions.
func TestVersion(t *testing.T) {
	t.Parallel()
	need.Programs(t, "bash", "dpkg", "date", "sed")
	deb, err := os.ReadFile("deb.sh")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, ok := strings.Cut(string(deb), "debian_version() {")
	body, _, ok2 := strings.Cut(rest, "\n}\n")
	if !ok || !ok2 {
		t.Fatal("deb.sh has no debian_version")
	}
	var last string
	for _, v := range []string{"368b609", "v1.2.3-rc.1", "v1.2.3", "v1.2.3-5-gabc1234", "v1.2.3-14-gabc1234", "v1.2.4-rc.1", "v1.2.4-rc.1-3-gabc", "v1.2.4", "v1.2.4-dirty", "v1.10.0"} {
		out, err := exec.Command("bash", "-c", "SOURCE_DATE_EPOCH="+buildEpoch+"; debian_version() {"+body+"\n}; debian_version "+v).Output()
		if err != nil {
			t.Fatalf("%s: %v", v, err)
		}
		got := strings.TrimSpace(string(out))
		if last != "" {
			if err := exec.Command("dpkg", "--compare-versions", last, "lt", got).Run(); err != nil {
				t.Errorf("%s, of %s, is not later than %s", got, v, last)
			}
		}
		last = got
	}
}
