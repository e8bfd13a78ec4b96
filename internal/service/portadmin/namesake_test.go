package portadmin

import (
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/network/dns/zone"
)

func TestNamesakeFinding(t *testing.T) {
	t.Parallel()
	stored, err := parseForward("server", "private:2222", "git:22")
	if err != nil {
		t.Fatal(err)
	}
	stored.Network = "apps"
	f := Describe(stored)
	if found := namesakeFinding(f, nil, true); found.Code != "" {
		t.Errorf("a unique target gets the warning %+v", found)
	}
	all := []zone.Namesake{{Container: "code-git-1", Node: "server", UniqueName: "code-git-1"}, {Container: "git", Node: "home"}}
	const remove = "stellar port rm private:2222/tcp --node server && "
	const want = "for code-git-1 on node server, type `" + remove + "stellar port add private:2222/tcp code-git-1:22 --network apps --node server`; or " +
		"for git on node home, recreate it with the label stellar.io/aliases=git-home, and type `" +
		remove + "stellar port add private:2222/tcp git-home:22 --network apps --node server`"
	if got := hint.Checked(namesakeFinding(f, all, true).Mend); got != want {
		t.Errorf("the fix is %q, want %q", got, want)
	}
	if got := namesakeFinding(f, all, false).Mend; got != strings.ReplaceAll(want, remove, "") {
		t.Errorf("the fix of a dry run is %q", got)
	}
}
