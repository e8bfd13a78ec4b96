package ssh

import (
	"regexp"
	"strings"

	"stellar.io/stellar/api"
)

// These patterns match the parts of a destination. They exclude shell metacharacters, because ssh substitutes the parts
// into ProxyCommand and Match exec commands. They also exclude a leading dash, which would be parsed as an option.
const (
	userPattern = `(?:\w[\w.+@-]*@)?`
	hostPattern = `\w[\w.+-]*`
	ipv6Pattern = `[[:xdigit:]]*:[[:xdigit:]]*:[[:xdigit:]:.]*(?:%[\w.-]+)?`
)

var (
	plainDestination = regexp.MustCompile(`^` + userPattern + `(?:` + hostPattern + `|` + ipv6Pattern + `)$`)
	uriDestination   = regexp.MustCompile(`^ssh://` + userPattern + `(?:` + hostPattern + `|\[` + ipv6Pattern + `\])(?::\d{1,5})?/?$`)
	optionPattern    = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9]*[= ][^\n]+$`)
)

// Validate returns an error with api.CodeInvalid for a destination or option that must not reach ssh.
func (c Config) Validate() error {
	for _, option := range c.Options {
		if !optionPattern.MatchString(option) {
			return api.Errorf(api.CodeInvalid, "ssh option %q is not KEY=VALUE", option).WithHint("`man ssh_config` lists the keys")
		}
	}
	if plainDestination.MatchString(c.Destination) || uriDestination.MatchString(c.Destination) {
		return nil
	}
	hint := "use user@host, ssh://user@host:port or a Host of ~/.ssh/config"
	if uri := "ssh://" + c.Destination; uriDestination.MatchString(uri) {
		hint = "write " + uri
	}
	return api.Errorf(api.CodeInvalid, "invalid ssh destination %q", c.Destination).WithHint(hint)
}

// arguments returns ssh's arguments up to the destination. The fixed options undo what a user may
// have configured for interactive logins. None of them concerns authentication or host keys.
func (c Config) arguments() []string {
	args := []string{"-T", "-o", "RemoteCommand=none", "-o", "ClearAllForwardings=yes", "-o", "PermitLocalCommand=no"}
	for _, option := range c.Options {
		args = append(args, "-o", option)
	}
	// The first value of an option wins, so these two can be overridden.
	return append(args, "-o", "ConnectTimeout=30", "-o", "ServerAliveInterval=15", "--", c.Destination)
}

// oneLine encodes a script for `printf %b`.
var oneLine = strings.NewReplacer(`\`, `\\`, "\n", `\n`).Replace
