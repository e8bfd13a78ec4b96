package integration

import (
	"fmt"
	"net/netip"
	"path/filepath"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/testx/scenario"
	"stellar.io/stellar/internal/testx/wait"
)

// startExternal starts the target of an external service unless it runs, and adds the service as w has it.
func (c *scenarioCluster) startExternal(w *scenario.World, i int) {
	service := w.Containers[i]
	m := c.nodes[service.Node]
	target, host := "host", m.host
	if service.Target == scenario.Device {
		target, host = neighborAddress(service.Node), m.neighbor
	}
	if !m.runsTarget {
		m.background(host, probe, respondArgs(service.Name)...)
		m.runsTarget = true
	}
	ports := fmt.Sprint(scenario.FirstPort)
	if service.ListsSecondPort {
		ports += fmt.Sprint("-", scenario.SecondPort)
	}
	m.eventually(service.Name+" is added", func() error { // once the node knows the network
		_, err := m.run("service", "add", service.Name, target, "--network", w.NetworkNames(service)[0], "--port", ports+","+ports+"/udp", "--yes")
		return err
	})
	c.containers[i] = scenarioContainer{netns: c.netnsAt(host.Path)}
	c.findExternal(w, i)
}

// findExternal waits until an external service is attached, and takes its address from the agent.
func (c *scenarioCluster) findExternal(w *scenario.World, i int) {
	service := w.Containers[i]
	e := c.nodes[service.Node].await(external.Namespace+"/"+service.Name, "attached")
	c.containers[i].addresses = map[int]netip.Addr{service.Networks[0]: netip.MustParseAddr(e.Address)}
	c.keepNamespace(c.nodes[service.Node], service.Name)
}

// keepNamespace mounts a service's network namespace in the test's mount namespace too, which the next agent inherits.
// On a real host the agent mounts it for the init process. Here each agent has only its private mounts, which end with it.
func (c *scenarioCluster) keepNamespace(m *scenarioNode, name string) {
	path := external.Mounts(filepath.Join(m.dir, "run")).Path(name)
	var fs unix.Statfs_t
	c.must(unix.Statfs(path, &fs))
	if fs.Type != unix.NSFS_MAGIC {
		c.must(unix.Mount(fmt.Sprintf("/proc/%d/root%s", m.agent.Process.Pid, path), path, "", unix.MS_BIND, ""))
	}
}

func (c *scenarioCluster) removeExternal(i int) {
	service := c.world.Containers[i]
	c.nodes[service.Node].cli("service", "rm", service.Name, "--yes", "--timeout", wait.Timeout.String())
}
