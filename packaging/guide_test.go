//go:build release

package packaging

import (
	"os"
	"regexp"
	"strings"
)

// joinsGroupAsInGuide runs the usermod command from docs/homelab.md, and checks that the user can then run
// `stellar` without sudo.
func (b *bed) joinsGroupAsInGuide() {
	b.t.Helper()
	guide, err := os.ReadFile("../docs/homelab.md")
	command := regexp.MustCompile(`(?m)^sudo (usermod .*)$`).FindSubmatch(guide)
	if command == nil {
		b.t.Fatalf("the guide has no usermod command: %v", err)
	}
	// As a login does, --init-groups reads the user's groups from /etc/group.
	listAsUser := []string{"setpriv", "--reuid", "nobody", "--regid", "65534", "--init-groups", "stellar", "ps"}
	if out, err := b.try(listAsUser...); err == nil || !strings.Contains(out, "log in again") {
		b.t.Errorf("a user outside the group gets %q (%v)", out, err)
	}
	b.run("env", "USER=nobody", "sh", "-c", string(command[1]))
	b.run(listAsUser...)
	b.run("gpasswd", "--delete", "nobody", "stellar")
}
