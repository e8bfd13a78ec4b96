package external

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
)

// The device sees the host's address as its client.
const nasAnswer, printerAnswer = "nas 192.168.1.12", "printer 192.168.1.12"

// serveDevice opens the ports 80 to 82 at both of the device's addresses.
func (b *bed) serveDevice() {
	for port := 80; port <= 82; port++ {
		b.serve(b.device, "nas", fmt.Sprint("192.168.1.50:", port))
		b.serve(b.device, "printer", fmt.Sprint("192.168.1.51:", port))
	}
}

func (b *bed) wantState(name string, want api.ExternalState) {
	b.t.Helper()
	wait.Until(b.t, fmt.Sprintf("service %s is %s", name, want), func() error {
		s, _ := b.keeper.Lookup(name)
		if got := b.keeper.DescribeOne(b.t.Context(), s); got.State != want {
			return fmt.Errorf("it is %s: %s", got.State, got.Reason)
		}
		return nil
	})
}

func TestOnlyListedPortsPass(t *testing.T) {
	t.Parallel()
	onHost(t, func(b *bed) {
		b.serveDevice()
		nas := b.add("nas 192.168.1.50 default 80-81,82/udp")
		b.wantAnswer("tcp", nas, 80, nasAnswer)
		b.wantAnswer("tcp", nas, 81, nasAnswer)
		b.wantAnswer("udp", nas, 82, nasAnswer)
		b.wantRefusal("tcp", nas, 82)
		b.wantRefusal("udp", nas, 80)

		b.serve(nil, "assistant", ":8123")
		b.serve(nil, "ssh", ":22")
		assistant := b.add("assistant host default 8123,8123/udp")
		b.wantAnswer("tcp", assistant, 8123, "assistant "+assistant.String())
		b.wantAnswer("udp", assistant, 8123, "assistant "+assistant.String())
		b.wantRefusal("tcp", assistant, 22)

		b.add("closed 192.168.1.50 default 90")
		b.add("absent 192.168.1.52 default 80")
		b.add("datagrams 192.168.1.50 default 80/udp")
		for name, state := range map[string]api.ExternalState{
			"nas": api.ExternalAnswering, "assistant": api.ExternalAnswering,
			"closed": api.ExternalRefusing, "absent": api.ExternalSilent, "datagrams": api.ExternalUnknown,
		} {
			b.wantState(name, state)
		}
	})
}

// TestRemovalVoidsOlderPins removes a service without a leader, so the node cannot know which pins exist.
func TestRemovalVoidsOlderPins(t *testing.T) {
	t.Parallel()
	onHost(t, func(b *bed) {
		voids := func(name string, index uint64) bool {
			return b.keeper.VoidsPin(name, ipam.Revision{Generation: 1, Index: index})
		}
		b.add("nas 192.168.1.50 default 80")
		b.add("nas 192.168.1.51 default 80")
		if voids("nas", 1) {
			b.t.Error("a change of the settings voids a pin")
		}
		b.must(b.keeper.Remove(b.t.Context(), "nas"))
		b.add("nas 192.168.1.50 default 80")
		b.reboot()
		if !voids("nas", 1000) || voids("printer", 1) {
			b.t.Error("without a leader, the removal must void all pins of its own name, and no others")
		}
		if b.keeper.RefusePin("nas", "home") == nil || b.keeper.RefusePin("printer", "home") != nil {
			b.t.Error("exactly the pins that would be void must be refused")
		}

		b.index.Store(50)
		wait.Until(b.t, "a later pin counts", func() error {
			if voids("nas", 51) {
				return errors.New("it is void")
			}
			return nil
		})
		b.must(b.keeper.RefusePin("nas", "home"))
		b.index.Store(60)
		b.reboot()
		if !voids("nas", 50) || voids("nas", 51) {
			b.t.Error("the removal has lost its revision")
		}
		b.must(b.keeper.Remove(b.t.Context(), "nas"))
		if !voids("nas", 60) || voids("nas", 61) {
			b.t.Error("the second removal does not have the latest revision")
		}
	})
}

func TestAddReplacesAndRemoveCuts(t *testing.T) {
	t.Parallel()
	onHost(t, func(b *bed) {
		b.serveDevice()
		nas := b.add("nas 192.168.1.50 default 80,81,80/udp")
		kept, cut := b.wantAnswer("tcp", nas, 80, nasAnswer), b.wantAnswer("tcp", nas, 81, nasAnswer)
		steady := b.wantAnswer("udp", nas, 80, nasAnswer)
		early, err := b.dial("udp", nas, 82)
		b.must(err)
		if answer, err := ask(early, time.Second); err == nil { // The datagram leaves an untranslated conntrack entry.
			b.t.Fatalf("an unlisted port answers %q", answer)
		}

		if again := b.add("nas 192.168.1.50 default 80,80/udp,82/udp"); again != nas {
			b.t.Fatalf("the lease has changed from %s to %s", nas, again)
		}
		b.must(answers(kept, wait.Timeout, nasAnswer))
		if answer, err := ask(cut, wait.Timeout); !errors.Is(err, unix.ECONNRESET) {
			b.t.Errorf("the connection to a removed port: %q, %v", answer, err)
		}
		wait.Until(b.t, "a UDP client that came early is served", func() error { return answers(early, time.Second, nasAnswer) })

		b.add("nas 192.168.1.51 default 80,80/udp")
		wait.Until(b.t, "a UDP client follows to the new device", func() error { return answers(steady, time.Second, printerAnswer) })

		moved := b.add("nas 192.168.1.50 other 80")
		if !subnets["other"].Contains(moved) {
			b.t.Fatalf("the lease in the other network is %s", moved)
		}
		open := b.wantAnswer("tcp", moved, 80, nasAnswer)
		b.wantServices("nas")

		b.must(b.keeper.Remove(b.t.Context(), "nas"))
		b.wantServices()
		if answer, err := ask(open, time.Second); err == nil {
			b.t.Errorf("a removed service answers %q", answer)
		}
		if err := b.keeper.Remove(b.t.Context(), "nas"); api.CodeOf(err) != api.CodeNotFound {
			b.t.Errorf("the second removal: %v", err)
		}
	})
}

func TestServiceOutlivesAgentAndReboot(t *testing.T) {
	t.Parallel()
	onHost(t, func(b *bed) {
		b.serveDevice()
		nas := b.add("nas 192.168.1.50 other 80")
		open := b.wantAnswer("tcp", nas, 80, nasAnswer)

		b.stop()
		runtime.GC() // A finalizer would close a forgotten descriptor that keeps the namespace alive.
		b.wantAnswer("tcp", nas, 80, nasAnswer)
		b.start()
		b.add("printer 192.168.1.51 default 80")
		b.keeper.round(b.t.Context())
		b.must(answers(open, wait.Timeout, nasAnswer))

		b.leases.fill("other") // The service needs no new lease.
		b.reboot()
		b.wantAnswer("tcp", nas, 80, nasAnswer)

		b.must(Mounts(b.dir).Remove("nas"))
		b.keeper.round(b.t.Context())
		b.wantAnswer("tcp", nas, 80, nasAnswer)
	})
}

func TestRefusalChangesNothing(t *testing.T) {
	t.Parallel()
	onHost(t, func(b *bed) {
		b.serveDevice()
		b.run("ip link add docker0 up type bridge; ip address add 10.17.0.1/16 dev docker0")
		b.changeView(func(v *View) {
			v.Peers = map[netip.Addr]string{netip.MustParseAddr("192.168.1.13"): "attic"}
			v.Networks = append(v.Networks, Network{Name: "backend", Internal: true})
		})
		nas := b.add("nas 192.168.1.50 default 80")
		b.leases.fill("other")
		for text, want := range map[string]string{
			"nas 172.20.0.5 default 81":    "in the cluster's range 172.16.0.0/12",
			"nas 192.168.1.12 default 81":  "an address of this machine",
			"nas 192.168.1.13 default 81":  "an address of node attic",
			"nas 192.168.1.255 default 81": "broadcast",
			"nas 10.17.0.2 default 81":     "Docker's bridge docker0",
			"nas 192.168.1.51 backend 81":  "is internal",
			"nas host backend 81":          "is internal",
			"nas 192.168.1.51 absent 81":   `no network "absent"`,
			"new 192.168.1.51 other 81":    "no address is free",
		} {
			if err := b.keeper.Add(b.t.Context(), mustParse(b.t, text)); !strings.Contains(fmt.Sprint(err), want) {
				b.t.Errorf("%s: got %v, want an error with %q", text, err, want)
			}
		}
		b.wantServices("nas")

		// A directory in the record's place makes the last step fail.
		record := filepath.Join(b.dir, File)
		b.must(errors.Join(os.Rename(record, record+".kept"), os.Mkdir(record, 0o700)))
		for _, text := range []string{"nas 192.168.1.51 default 80,81", "new 192.168.1.51 default 81"} {
			if err := b.keeper.Add(b.t.Context(), mustParse(b.t, text)); err == nil {
				b.t.Errorf("%s: added without a record", text)
			}
		}
		if err := b.keeper.Remove(b.t.Context(), "nas"); err == nil {
			b.t.Error("removed without a record")
		}
		b.wantServices("nas")
		b.wantAnswer("tcp", nas, 80, nasAnswer)
		b.wantRefusal("tcp", nas, 81)
	})
}

func TestHostNeverLeadsToDNSOrAgent(t *testing.T) {
	t.Parallel()
	onHost(t, func(b *bed) {
		for _, port := range []string{":53", ":147", ":9640", ":8123"} {
			b.serve(nil, "host", port)
		}
		for ports, want := range map[string]string{
			"53": "DNS server", "53/udp": "DNS server", "147": "DNS server", "100-200/udp": "DNS server", "1-65535": "DNS server",
			"9640": "agent", "8123,9000-9999": "agent",
		} {
			if err := b.keeper.Add(b.t.Context(), mustParse(b.t, "app host default "+ports)); !strings.Contains(fmt.Sprint(err), want) {
				b.t.Errorf("ports %s: got %v, want an error with %q", ports, err, want)
			}
		}
		b.wantServices()
		b.add("resolver 192.168.1.50 default 53,53/udp,9640") // These ports of a device are not Stellar's.

		app := b.add("app host default 8123")
		b.wantAnswer("tcp", app, 8123, "host "+app.String())
		b.wantRefusal("udp", app, 53)
		b.wantRefusal("tcp", app, 53)
		b.wantRefusal("udp", app, 147)
		b.wantRefusal("tcp", app, agentPort)

		// The next agent is configured to listen at the service's port.
		b.stop()
		b.changeView(func(v *View) { v.AgentPorts = Ports{{unix.IPPROTO_TCP, 8123, 8123}} })
		b.start()
		b.wantProblem("app", "belongs to Stellar's agent")
		b.wantRefusal("tcp", app, 8123)
		b.wantState("app", api.ExternalDetached)
	})
}

func TestServiceFollowsTheView(t *testing.T) {
	t.Parallel()
	onHost(t, func(b *bed) {
		b.serveDevice()
		nas := b.add("nas 192.168.1.50 default 80")
		b.changeView(func(v *View) { v.Networks[0].Internal = true })
		b.wantProblem("nas", "is internal")
		b.wantRefusal("tcp", nas, 80)

		// A device that joins the cluster stays a service, and its ports can change.
		b.changeView(func(v *View) {
			v.Networks[0].Internal, v.Peers = false, map[netip.Addr]string{netip.MustParseAddr("192.168.1.50"): "nas"}
		})
		b.wantAnswer("tcp", nas, 80, nasAnswer)
		b.wantProblem("nas", "")
		b.add("nas 192.168.1.50 default 80,81")

		b.changeView(func(v *View) { v.Removed = errors.New("this node was removed") })
		b.wantServices()
		b.wantProblem("nas", "was removed")
	})
}

func TestRemovedNodeWithDamagedRecord(t *testing.T) {
	t.Parallel()
	onHost(t, func(b *bed) {
		b.add("nas 192.168.1.50 default 80")
		b.stop()
		b.must(os.WriteFile(filepath.Join(b.dir, File), []byte("{"), 0o600))
		b.start()
		b.changeView(func(v *View) { v.Removed = errors.New("this node was removed") })
		b.wantServices()
	})
}

func TestRecordDecidesAfterARestart(t *testing.T) {
	t.Parallel()
	onHost(t, func(b *bed) {
		b.serveDevice()
		nas := b.add("nas 192.168.1.50 default 80")
		record := filepath.Join(b.dir, File)
		earlier, err := os.ReadFile(record)
		b.must(err)
		b.add("nas 192.168.1.50 default 80,81")
		printer := b.add("printer 192.168.1.51 default 80")

		for _, damaged := range []string{`{"services": [`, `{"services": [{"name": "../x", "network": "default", "ports": ["80/tcp"]}]}`} {
			b.stop()
			b.must(os.WriteFile(record, []byte(damaged), 0o600))
			b.start()
			b.keeper.round(b.t.Context())
			b.wantAnswer("tcp", printer, 80, printerAnswer)
			err := b.keeper.Add(b.t.Context(), mustParse(b.t, "new host default 80"))
			if api.CodeOf(err) != api.CodeConflict || len(b.keeper.Checks()) != 1 {
				b.t.Errorf("with a damaged record, Add returns %v, and the checks are %v", err, b.keeper.Checks())
			}
		}

		// The earlier record is also what a crash leaves before the commands have saved theirs.
		b.must(os.WriteFile(record, earlier, 0o600))
		b.keeper.round(b.t.Context())
		b.wantServices("nas")
		b.wantProblem("nas", "")
		b.wantAnswer("tcp", nas, 80, nasAnswer)
		b.wantRefusal("tcp", nas, 81)
	})
}
