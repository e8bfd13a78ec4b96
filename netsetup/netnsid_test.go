package netsetup

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// reachHostEnv makes this test's program do what reachHost does, and nothing else.
const reachHostEnv = "STELLAR_TEST_REACH_HOST"

// reachHost makes a link in the namespace that the number 0 stands for here: the
// kernel gives it to the namespace of the first veth peer that it shows.
func reachHost() error {
	c, err := netlink.Dial(unix.NETLINK_ROUTE, nil)
	if err != nil {
		return err
	}
	defer c.Close()
	links := netlink.Header{Type: unix.RTM_GETLINK, Flags: netlink.Request | netlink.Dump}
	if _, err := c.Execute(netlink.Message{Header: links, Data: make([]byte, unix.SizeofIfInfomsg)}); err != nil {
		return fmt.Errorf("list links: %w", err)
	}
	e := netlink.NewAttributeEncoder()
	e.Uint32(unix.IFLA_TARGET_NETNSID, 0)
	e.String(unix.IFLA_IFNAME, "stolen")
	e.Nested(unix.IFLA_LINKINFO, func(e *netlink.AttributeEncoder) error {
		e.String(unix.IFLA_INFO_KIND, "bridge")
		return nil
	})
	attributes, err := e.Encode()
	if err != nil {
		return err
	}
	_, err = c.Execute(netlink.Message{
		Header: netlink.Header{Type: unix.RTM_NEWLINK, Flags: netlink.Request | netlink.Acknowledge | netlink.Create | netlink.Excl},
		Data:   append(make([]byte, unix.SizeofIfInfomsg), attributes...),
	})
	return err
}

// TestHostByNamespaceID holds what docs/security.md says of CAP_NET_ADMIN: with it a
// container changes links of its host, unless it has a user namespace of its own.
func TestHostByNamespaceID(t *testing.T) {
	t.Parallel()
	need.Programs(t, "setpriv", "unshare")
	inModes(t, func(t *testing.T, mode func(*Config)) {
		b := newBed(t, mode).ensure()
		self, err := os.Executable()
		if err != nil {
			t.Fatal(err)
		}
		reach := func(pid int, enter ...string) error {
			args := append([]string{"--target", strconv.Itoa(pid), "--net"}, enter...)
			args = append(args, "--", "setpriv", "--bounding-set=-all,+net_admin", "--inh-caps=-all,+net_admin", self)
			cmd := exec.Command("nsenter", args...)
			cmd.Env = append(os.Environ(), reachHostEnv+"=1")
			if out, err := cmd.CombinedOutput(); err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			return nil
		}
		plain := b.attach("172.16.0.2")
		if err := errors.Join(reach(plain.pid), b.hostSays("stolen", "ip", "link")); err != nil {
			t.Errorf("without a user namespace the host was out of reach: is the warning in docs/security.md still needed? %v", err)
		}
		b.host.Run(t, "ip", "link", "delete", "stolen")

		mapped := b.containerOf(userNamespace(t), "172.16.0.3")
		if mapped.ep, _, err = b.n.Attach(t.Context(), mapped.spec); err != nil {
			t.Fatal(err)
		}
		if err := reach(mapped.pid, "--user"); err == nil || !strings.Contains(err.Error(), "not permitted") && !strings.Contains(err.Error(), "denied") {
			t.Errorf("root of a user namespace: %v", err)
		}
		if err := b.hostSays("stolen", "ip", "link"); err == nil {
			t.Error("root of a user namespace made a link in the host's namespace")
		}
	})
}

// userNamespace starts a process that is root of a user namespace and of a network
// namespace in it.
func userNamespace(t *testing.T) (pid int) {
	t.Helper()
	cmd := exec.Command("unshare", "--user", "--map-root-user", "--net", "sleep", "300")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	wait.Until(t, "a user namespace", func() error {
		comm, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", cmd.Process.Pid))
		if err == nil && strings.TrimSpace(string(comm)) != "sleep" {
			err = errors.New("not yet")
		}
		return err
	})
	return cmd.Process.Pid
}
