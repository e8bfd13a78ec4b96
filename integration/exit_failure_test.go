package integration

import (
	"net"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"stellar.io/stellar/internal/testx/wait"
)

// withoutHomeAgent stops the home's agent with a signal, causes a failure that the agent therefore cannot repair, and
// starts the agent again.
func (b *exitCluster) withoutHomeAgent(step string, signal syscall.Signal, fail func()) {
	b.t.Helper()
	_ = b.home.stopAgent(signal) // The error only reports the signal.
	fail()
	b.wantNoLeak(step + ", without the agent")
	b.home.startAgent()
	b.wantExit(step + ", and the agent has started")
}

// atHome returns a function that runs a script on the home machine.
func (b *exitCluster) atHome(script string) func() {
	return func() { b.home.host.Run(b.t, "sh", "-ec", script) }
}

func (b *exitCluster) breakTunnel() {
	b.site.router.Run(b.t, "nft", "table ip cut { chain f { type filter hook forward priority 0; ip daddr "+exitAddress+" drop; }; }")
	b.wantNoLeak("the router blocks the tunnel")
	b.site.router.Run(b.t, "nft", "delete table ip cut")
	b.wantExit("the router passes the tunnel again")

	m := b.home
	b.withoutHomeAgent("the tunnel's interface is down", syscall.SIGTERM, b.atHome("ip link set "+m.wgName+" down"))
	b.withoutHomeAgent("the tunnel's interface is deleted", syscall.SIGTERM, func() {
		m.host.Run(b.t, "ip", "link", "del", m.wgName)
		m.stopWG()
		b.wantNoLeak("the tunnel has no interface")
		m.stopWG = m.host.WireGuard(b.t, m.wgName)
	})
}

// stopAgents stops the agents as an upgrade does, and as a crash does. The exit needs neither agent.
func (b *exitCluster) stopAgents() {
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		step := "both agents are " + signal.String()
		b.withoutHomeAgent(step, signal, func() {
			_ = b.server.stopAgent(signal) // The error only reports the signal.
			b.wantExit(step)
		})
		b.server.startAgent()
		b.server.awaitReady()
		b.wantExit("the server's agent has started")
	}
}

// deleteLocks deletes the routing rules, the routes and the nftables tables, one kind at a time. The last step also
// deletes Docker's rules, so the machine must reboot next.
func (b *exitCluster) deleteLocks() {
	const deleteTables = "nft list tables | sed -n '/stellar/s/^/delete /p' | nft -f -"
	b.withoutHomeAgent("the tunnel is down and Stellar's tables are deleted", syscall.SIGTERM,
		b.atHome("ip link set "+b.home.wgName+" down; "+deleteTables))
	for _, lock := range []struct{ step, script string }{
		{"the routing rules are deleted", "for family in -4 -6; do ip $family rule flush; ip $family rule add pref 32766 lookup main; done"},
		{"the routes are deleted", "for family in -4 -6; do ip $family route flush proto 147 table all; done"},
		{"Stellar's tables are deleted", deleteTables},
		{"the ruleset is flushed", "nft flush ruleset"},
	} {
		b.withoutHomeAgent(lock.step, syscall.SIGTERM, b.atHome(lock.script))
		b.atHome(lock.script)()
		b.wantExit(lock.step + " while the agent runs")
	}
}

// rebootMachines reboots the home machine with the server, and then while the server, which is the leader, is off.
func (b *exitCluster) rebootMachines() {
	b.rebootHome()
	b.wantExit("the home machine has rebooted")
	b.rebootHomeWithFailingAgent()

	b.server.powerOff()
	b.wantNoLeak("the server is off")
	b.rebootHome()
	b.wantNoLeak("the home machine has rebooted while the server is off")
	b.awaitHomeAddresses("the server is off", b.others...)
	b.server.powerOn()
	b.wantExit("the server has booted")
}

func (b *exitCluster) rebootHome() {
	b.powerOffHome()
	b.home.bootInSystemdOrder()
}

// rebootHomeWithFailingAgent reboots the home machine with a configuration that the agent cannot read. systemd starts
// dockerd once the agent has failed.
func (b *exitCluster) rebootHomeWithFailingAgent() {
	b.powerOffHome()
	m := b.home
	if err := m.containerd.Start(); err != nil {
		b.t.Fatal(err)
	}
	m.wire()
	m.launch("--config", writeConfig(b.t, "this is not TOML"))
	if err := m.stopAgent(syscall.Signal(0)); err == nil { // Signal 0 has no effect, so this call only waits.
		b.t.Fatal("the agent has accepted the broken configuration")
	}
	b.home.daemon.start(b.home)

	// A labelled container has no interface without the agent, so only Docker's containers can send.
	b.awaitSending(slices.DeleteFunc(slices.Clone(b.routed), func(s sender) bool { return !s.docker }))
	b.wantNoNewLeaks("the agent has failed at boot")
	m.boot()
	b.wantExit("the agent has started with a correct configuration")
}

func (b *exitCluster) powerOffHome() {
	// The power failure kills containerd first, which then cannot end the labelled containers.
	m := b.home
	labelled := m.containers
	for _, id := range labelled {
		if err := m.containerd.KillTask("default", id); err != nil {
			b.t.Fatal(err)
		}
	}
	m.containers = nil
	b.home.powerOff()
	m.containers = labelled
}

// bootInSystemdOrder boots a machine as the package's unit does: dockerd starts once the agent has reported READY=1.
func (b *node) bootInSystemdOrder() {
	path := filepath.Join(b.dir, unique("notify"))
	systemd, err := net.ListenPacket("unixgram", path)
	if err != nil {
		b.t.Fatal(err)
	}
	defer systemd.Close()
	b.agentEnv = []string{"NOTIFY_SOCKET=" + path}
	b.powerOnWithoutDocker()
	b.agentEnv = nil // A later agent would exit, because the socket is closed by then.
	if err := systemd.SetDeadline(time.Now().Add(wait.Timeout)); err != nil {
		b.t.Fatal(err)
	}
	message := make([]byte, 1024)
	for length := 0; string(message[:length]) != "READY=1"; {
		if length, _, err = systemd.ReadFrom(message); err != nil {
			b.t.Fatalf("wait for the agent's READY=1: %v", err)
		}
	}
	b.daemon.start(b)
}
