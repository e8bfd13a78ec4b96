package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/hostport"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/base/progress"
	"stellar.io/stellar/internal/cluster/provision"
	"stellar.io/stellar/internal/cluster/ssh"
)

const aboutDestination = "DESTINATION is user@host, ssh://user@host:port or a Host of ~/.ssh/config. The user is root\n" +
	"or may use sudo. Under sudo, ssh runs as you, with your configuration, keys and agent."

// sshJoin holds the flags and the logic that `node add` and `cluster join --ssh` have in common.
type sshJoin struct {
	app         *app
	destination string
	options     []string
	role        string
	replace     string
	follow      bool

	steps *steps // set by connect
}

// addFlags defines the shared flags on cmd. sshOnly is a prefix for the help text of the flags that apply only with
// SSH.
func (j *sshJoin) addFlags(cmd *cobra.Command, sshOnly string) {
	f := cmd.Flags()
	f.StringVar(&j.replace, "replace", "", "name of the member that the joining node replaces")
	f.BoolVar(&j.follow, "follow", false, "keep the new node outside Raft, like a node behind a NAT; needs the role node")
	f.StringVar(&j.role, "role", "", sshOnly+"server for a control node, which may change the whole cluster, or node for a worker (default server; node with --follow)")
	f.StringArrayVar(&j.options, "ssh-option", nil, sshOnly+"KEY=VALUE for ssh -o, such as IdentityFile=key.pem; repeatable")
}

// validate checks the flags and sets the default role.
func (j *sshJoin) validate() error {
	switch {
	case looksLikeToken(j.destination):
		return api.Errorf(api.CodeInvalid, "that is a token, not an ssh destination").WithHint("revoke this token, others may have seen it")
	case j.role == "" && j.follow:
		j.role = api.RoleNode
	case j.role == "":
		j.role = api.RoleServer
	case j.role != api.RoleServer && j.role != api.RoleNode:
		return api.Errorf(api.CodeInvalid, "invalid --role %q: use server or node", j.role)
	case j.role == api.RoleServer && j.follow:
		return api.Errorf(api.CodeInvalid, "--follow needs --role node")
	}
	return ssh.Config{Destination: j.destination, Options: j.options}.Validate()
}

// untilHangup returns a context that also ends when the terminal closes, so that cleanup runs.
func untilHangup(ctx context.Context) (context.Context, context.CancelFunc) {
	if signal.Ignored(syscall.SIGHUP) { // under nohup
		return context.WithCancel(ctx)
	}
	return signal.NotifyContext(ctx, syscall.SIGHUP)
}

// connect opens the SSH session. It shows no progress line, because that line would overwrite ssh's prompts.
func (j *sshJoin) connect(ctx context.Context, stderr io.Writer) (provision.Machine, error) {
	j.steps = &steps{line: progress.New(stderr)}
	j.steps.say("Connecting to " + j.destination)
	session, err := ssh.Dial(ctx, ssh.Config{
		Destination: j.destination, Options: j.options, Password: j.askPassword,
		Stderr: func(line string) { j.steps.say("  " + line) },
	})
	return provision.Machine{Session: session}, err
}

// askPassword reads the password for the remote sudo from the terminal, without echo.
func (j *sshJoin) askPassword(retry bool) (string, error) {
	tty, err := os.OpenFile("/dev/tty", os.O_RDWR, 0)
	if err != nil {
		return "", api.Errorf(api.CodeDenied, "sudo on %s needs a password, and there is no terminal to ask for it", j.destination).
			WithHint("run the command in a terminal, log in as root, or allow sudo without a password there")
	}
	defer func() { _ = tty.Close() }() // nothing is buffered
	fd := int(tty.Fd())
	before, err := unix.IoctlGetTermios(fd, unix.TCGETS)
	if err != nil {
		return "", fmt.Errorf("ask for a password: %w", err)
	}
	silent := *before
	silent.Lflag &^= unix.ECHO
	if err := unix.IoctlSetTermios(fd, unix.TCSETS, &silent); err != nil {
		return "", fmt.Errorf("ask for a password: %w", err)
	}
	defer func() { _ = unix.IoctlSetTermios(fd, unix.TCSETS, before) }() // fails only if the terminal is gone
	if retry {
		fmt.Fprintln(tty, "Wrong password, try again.")
	}
	fmt.Fprintf(tty, "Password for sudo on %s: ", j.destination)
	defer fmt.Fprintln(tty)
	return input.Line(tty)
}

// tryAddresses tries to join at each address in turn, until a server answers. It skips empty and duplicate addresses. A
// wrong address is harmless, because the agent verifies the server's cluster before it sends the token.
func (j *sshJoin) tryAddresses(ctx context.Context, addresses []string, token api.Secret, join func(context.Context, api.JoinSpec) (api.Joined, error)) (joined api.Joined, err error) {
	var failures []string
	for i, address := range addresses {
		if address == "" || slices.Contains(addresses[:i], address) {
			continue
		}
		err = j.steps.run("Joining the cluster at "+address, func() (err error) {
			joined, err = join(ctx, api.JoinSpec{Address: address, Token: token, Replace: j.replace, Follow: j.follow})
			return err
		})
		if api.CodeOf(err) != api.CodeUnreachable || ctx.Err() != nil {
			return joined, err
		}
		failures = append(failures, err.Error())
	}
	if len(failures) == 0 {
		return joined, api.Errorf(api.CodeUnreachable, "no address of a control node is known")
	}
	return joined, api.Errorf(api.CodeUnreachable, "%s", strings.Join(failures, "; "))
}

// candidateAddress returns HOST:PORT as an address to try when joining a cluster. It returns "" if the host or the port
// is invalid. It also returns "" for hosts such as localhost, because other machines cannot reach them.
func candidateAddress(host, port string) string {
	ip, err := netip.ParseAddr(host)
	if err == nil && !ip.IsGlobalUnicast() || host == "localhost" {
		return ""
	}
	address, _ := hostport.Parse(net.JoinHostPort(host, port), config.DefaultPort) // "" after an error
	return address
}

func isServer(n api.Node) bool {
	return !slices.Contains([]string{api.RoleNode, api.RoleFollower, api.RoleRouter}, n.Role)
}

func (j *sshJoin) warnUnrevoked(id string, err error) {
	j.steps.say(fmt.Sprintf("warning: cannot revoke the token: %v. It expires within %s; or type on a control node: stellar cluster token revoke %s", err, provision.TokenTTL, id))
}
