package main

import (
	"errors"
	"net/netip"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"stellar.io/stellar/internal/cluster/ssh"
	"stellar.io/stellar/internal/testx/sshd"
)

// systemdMachine gives a machine Stellar's directories, and a systemctl with which only root can restart the agent. The
// restart creates the web token.
const systemdMachine = `sudo sh -e <<'END'
mkdir -p /run/systemd/system /etc/stellar
install -m 644 /dev/null /etc/stellar/config.toml
mkdir -m 700 /var/lib/stellar
rm -f /usr/bin/systemctl
printf '#!/bin/sh\numask 077\necho ABCDEFGHIJKLMNOPQRSTUVWXYZ >/var/lib/stellar/web-token\n' >/usr/bin/systemctl
chmod 755 /usr/bin/systemctl
END`

// TestWebHintsWorkWithoutRoot follows the hints of `stellar web` as printed, as a user who may use sudo.
func TestWebHintsWorkWithoutRoot(t *testing.T) {
	program, err := exec.LookPath("stellar") // TestMain has put it in PATH.
	if err != nil {
		t.Fatal(err)
	}
	server := sshd.Start(t, sshd.Config{Programs: []string{program}})
	for _, variable := range server.ClientEnv() {
		key, value, _ := strings.Cut(variable, "=")
		t.Setenv(key, value)
	}
	session, err := ssh.Dial(t.Context(), ssh.Config{Destination: "admin@remote"})
	if err != nil {
		t.Fatal(err)
	}
	defer session.Close()
	mustSucceed := func(command string) {
		t.Helper()
		if _, err := session.Run(t.Context(), command); err != nil {
			t.Fatalf("%s: %v", command, err)
		}
	}
	// hintOf runs a command that must fail with the message, and returns the command in its hint.
	hintOf := func(command, message string) string {
		t.Helper()
		_, err := session.Run(t.Context(), command)
		exit, ok := errors.AsType[*ssh.ExitError](err)
		if !ok || !strings.Contains(exit.Stderr, message) {
			t.Fatalf("%s: %v, want %q", command, err, message)
		}
		return strings.Trim(regexp.MustCompile("`[^`]+`").FindString(exit.Stderr), "`")
	}

	mustSucceed(systemdMachine)
	mustSucceed(hintOf("stellar web", "the web page is disabled"))
	asRoot := hintOf("stellar web", "permission denied")
	// No agent serves the page, and the command finds that out after it has read the token.
	hintOf(asRoot, "the web page does not answer")
}

func TestWebTunnelNote(t *testing.T) {
	t.Parallel()
	for listen, want := range map[string]string{
		"127.0.0.1:9643": "`ssh -L 9643:127.0.0.1:9643 USER@HOST`",
		"127.0.0.2:8000": "`ssh -L 127.0.0.2:8000:127.0.0.2:8000 USER@HOST`",
	} {
		if got := webTunnelNote(netip.MustParseAddrPort(listen)); !strings.Contains(got, want) {
			t.Errorf("the note for %s is %q, want it to contain %s", listen, got, want)
		}
	}
}
