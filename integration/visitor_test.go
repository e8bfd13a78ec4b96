package integration

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

// visitor is a machine that dials ports, with the address under which their programs should see it.
type visitor struct {
	t       testing.TB
	host    *testx.NetNS
	address string
}

// newVisitor connects a machine with the public address 192.0.2.host.
func (in *lab) newVisitor(host int) visitor {
	c := visitor{in.t, testx.NewNetNS(in.t), fmt.Sprint("192.0.2.", host)}
	in.connect(c.host, "eth0", host)
	return c
}

func (c visitor) dial(network, to string) (conn net.Conn, err error) {
	err = c.host.Do(func() (err error) {
		conn, err = net.DialTimeout(network, to, time.Second)
		return err
	})
	return conn, err
}

// ask returns the answer of `probe respond`. A request by UDP needs fragments.
func (c visitor) ask(network, to string) (string, error) {
	conn, err := c.dial(network, to)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	return askOn(conn, strings.Repeat("?", 4000))
}

func askOn(conn net.Conn, datagram string) (string, error) {
	if err := conn.SetDeadline(time.Now().Add(time.Second)); err != nil {
		return "", err
	}
	if _, stream := conn.(*net.TCPConn); stream {
		answer, err := io.ReadAll(conn)
		return string(answer), err
	}
	if _, err := io.WriteString(conn, datagram); err != nil {
		return "", err
	}
	answer := make([]byte, 100)
	n, err := conn.Read(answer)
	return string(answer[:n]), err
}

// answeredBy returns an error unless the responder with a name answers on an open socket.
func answeredBy(conn net.Conn, name string) error {
	answer, err := askOn(conn, "?")
	if err == nil && !strings.HasPrefix(answer, name+" ") {
		err = fmt.Errorf("the answer is %q", answer)
	}
	return err
}

// gets waits until a port is answered by the responder and port in want, which must see the visitor's address.
func (c visitor) gets(network, to, want string) {
	c.t.Helper()
	wait.Until(c.t, fmt.Sprint(network, " to ", to, " is answered by ", want), func() error {
		answer, err := c.ask(network, to)
		if err == nil && !strings.HasPrefix(answer, want+" "+c.address+":") {
			err = fmt.Errorf("%s gets the answer %q", c.address, strings.TrimSpace(answer))
		}
		return err
	})
}

// getsNothing fails if a port answers.
func (c visitor) getsNothing(network, to string) {
	c.t.Helper()
	if answer, _ := c.ask(network, to); answer != "" { // any error means closed
		c.t.Errorf("%s by %s: %s gets the answer %q", to, network, c.address, strings.TrimSpace(answer))
	}
}

// respond starts a container that answers on the ports 7000 and 7001, and comes back at each boot.
func (m *node) respond(id string, labels ...string) {
	m.t.Helper()
	m.launchResponder(id, labels...)
	m.await(id, "attached")
}

// launchResponder is respond without the wait, which needs a leader.
func (m *node) launchResponder(id string, labels ...string) {
	m.t.Helper()
	m.containers = append(m.containers, id)
	m.runContainer(testx.Run{ID: id, Image: testx.ProbeName, Labels: networked(labels...), Args: []string{"probe", "respond", id, "7000", "7001"}})
}

// forward adds a port once the node knows the target, and fails if the command warns.
func (n *node) forward(args ...string) {
	n.t.Helper()
	var out string
	n.eventually("the port is added", func() (err error) {
		if out, err = n.run(append([]string{"port", "add", "-o", "json"}, args...)...); err == nil && strings.Contains(out, `"problem"`) {
			err = errors.New(out)
		}
		return err
	})
}

// forwardedPorts returns what `stellar port ls` lists, by node and port.
func (n *node) forwardedPorts() (map[string]api.PortForward, error) {
	out, err := n.run("port", "ls", "-o", "json")
	var list struct{ Items []api.PortForward }
	err = errors.Join(err, json.Unmarshal([]byte(out), &list))
	all := map[string]api.PortForward{}
	for _, f := range list.Items {
		all[f.Node+" "+f.Listen()] = f
	}
	return all, err
}

// awaitPort waits until `stellar port ls` has a port with this target node and problem; code "": none.
func (n *node) awaitPort(port, targetNode, code string) {
	n.t.Helper()
	n.eventually(fmt.Sprintf("port %s leads to %q, with the problem %q", port, targetNode, code), func() error {
		all, err := n.forwardedPorts()
		f, listed := all[port]
		if !listed || f.TargetNode != targetNode || (f.Problem == nil) != (code == "") || f.Problem != nil && f.Problem.Code != code {
			err = errors.Join(err, fmt.Errorf("it is %+v: %+v", f, f.Problem))
		}
		return err
	})
}

// awaitFix waits until `stellar check` has a finding with the code, among any others, and returns its fix.
func (n *node) awaitFix(code string) (fix string) {
	n.t.Helper()
	n.eventually("check on "+n.name+" finds "+code, func() error {
		out, _ := n.run("check", "-o", "json") // Findings make the command fail.
		var report api.CheckReport
		err := json.Unmarshal([]byte(out), &report)
		for _, f := range report.Items {
			if f.Code == code {
				fix = f.Mend
				return nil
			}
		}
		return errors.Join(err, errors.New(out))
	})
	return fix
}

// echoSession is an open connection to a program that repeats lines.
type echoSession struct {
	io.Writer
	lines chan string
}

func newEchoSession(ctx context.Context, in io.Writer, out io.Reader) *echoSession {
	s := &echoSession{in, make(chan string)}
	go func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			select {
			case s.lines <- lines.Text():
			case <-ctx.Done():
				return
			}
		}
	}()
	return s
}

// echoes reports whether a line of many segments comes back in time.
func (s *echoSession) echoes(timeout time.Duration) bool {
	line := strings.Repeat("echo ", 10_000)
	go func() { _, _ = io.WriteString(s, line+"\n") }() // a failure shows as silence
	select {
	case got := <-s.lines:
		return got == line
	case <-time.After(timeout):
		return false
	}
}
