// Package provision inspects another machine over ssh, installs Stellar there, and runs Stellar's commands on it. Every
// operation can be repeated safely.
//
// The package runs in the CLI. Start reading at machine.go.
package provision

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/ssh"
)

// TokenTTL is the lifetime of a join token. It is short in case the token cannot be revoked.
const TokenTTL = 5 * time.Minute

// Machine is the remote end of an ssh session.
type Machine struct{ *ssh.Session }

// Call runs `stellar args…` and decodes its JSON output into result, which may be nil. If the command fails, the error
// keeps the remote code and hint, and any output is still decoded.
func (m Machine) Call(ctx context.Context, result any, args ...string) error {
	out, err := m.Run(ctx, `stellar -o json "$@"`, args...)
	return m.decode(out, err, result)
}

// Join makes the machine a member. The token travels on standard input only.
func (m Machine) Join(ctx context.Context, spec api.JoinSpec) (joined api.Joined, err error) {
	args := []string{"--token-file=-"}
	if spec.Replace != "" {
		args = append(args, "--replace="+spec.Replace)
	}
	if spec.Follow {
		args = append(args, "--follow")
	}
	token := strings.NewReader(spec.Token.Reveal() + "\n")
	out, err := m.RunInput(ctx, token, token.Size(), `stellar -o json cluster join "$@"`, append(args, "--", spec.Address)...)
	err = m.decode(out, err, &joined)
	return joined, err
}

// createToken is a script that creates a join token. It schedules the token's revocation before it prints the token.
const createToken = `token=$(stellar -o json cluster token create --role "$1" --ttl "$2")
id=$(printf '%s\n' "$token" | sed -n 's/^ *"id": *"\([[:alnum:]._-]*\)".*/\1/p')
printf 'stellar cluster token revoke -- %s\n' "${id:?}" >"$tmp/atexit"
printf '%s\n' "$token"`

// CreateToken creates a join token on a server. The server revokes the token when the session ends, even if this
// process is killed. CreateToken also returns the server's firewall warning, if any.
func (m Machine) CreateToken(ctx context.Context, role string) (_ api.NewToken, warning string, _ error) {
	var token struct {
		api.Token
		Secret  string `json:"token"`
		Warning string `json:"warning"`
	}
	out, err := m.Run(ctx, createToken, role, TokenTTL.String())
	err = m.decode(out, err, &token)
	return api.NewToken{Token: token.Token, Secret: api.Secret(token.Secret)}, token.Warning, err
}

// RevokeToken immediately revokes a token that CreateToken returned.
func (m Machine) RevokeToken(ctx context.Context, id string) error {
	out, err := m.Run(ctx, `stellar -o json cluster token revoke -- "$1"; rm "$tmp/atexit"`, id)
	return m.decode(out, err, nil)
}

// decode interprets the outcome of a command with -o json. Errors never repeat its standard
// output, which may hold a token.
func (m Machine) decode(stdout string, err error, result any) error {
	malformed := result != nil && json.Unmarshal([]byte(stdout), result) != nil
	exit, failed := errors.AsType[*ssh.ExitError](err)
	switch {
	case err == nil && malformed:
		return fmt.Errorf("unexpected output from stellar on %s", m.Destination())
	case !failed:
		return err
	case exit.Status == 127:
		return api.Errorf(api.CodeNotFound, "Stellar is not installed on %s", m.Destination())
	}
	var reply struct {
		Error struct {
			Code          api.Code
			Message, Hint string
		}
	}
	last := exit.Stderr[strings.LastIndex(exit.Stderr, "\n")+1:] // warnings come first
	if json.Unmarshal([]byte(last), &reply) != nil || reply.Error.Message == "" {
		return fmt.Errorf("%s: %w", m.Destination(), err)
	}
	return api.Errorf(reply.Error.Code, "%s: %s", m.Destination(), reply.Error.Message).WithHint(reply.Error.Hint)
}
