package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/scenario"
)

// scenarioContainer is read from the kernel, not from the product.
type scenarioContainer struct {
	pid       int
	netns     netnsRef           // for an external service, that of its target
	addresses map[int]netip.Addr // by network; replaced, never changed
	// onInterface has Docker's addresses of a container on its bridges. Those in addresses are the agent's word then.
	onInterface map[int]netip.Addr
}

// containersOn returns the indices of a node's containers.
func (c *scenarioCluster) containersOn(node int) (out []int) {
	for i, container := range c.world.Containers {
		if container.Node == node {
			out = append(out, i)
		}
	}
	return out
}

func (c *scenarioCluster) startContainers(node int, except ...int) {
	var installed []string
	c.startGuest(node)
	for _, i := range c.containersOn(node) {
		if slices.Contains(except, i) {
			continue
		}
		container := c.world.Containers[i]
		for _, network := range c.world.NetworkNames(container) {
			if container.Client != scenario.NerdctlCNI || slices.Contains(installed, network) {
				continue
			}
			args := []string{"cni", "install"}
			if network != "default" {
				args = append(args, "--network", network)
			}
			c.nodes[node].stellar(args...)
			installed = append(installed, network)
		}
		c.startContainer(i)
	}
}

func respondArgs(name string) []string {
	return []string{"respond", name, strconv.Itoa(scenario.FirstPort), strconv.Itoa(scenario.SecondPort)}
}

// publishValue returns a container's ports in the notation of docs/networks.md.
func publishValue(c scenario.Container) string {
	plain := fmt.Sprintf("%d:%d", c.HostPort, scenario.FirstPort)
	return map[scenario.PortKind]string{
		scenario.PortTCP:      plain,
		scenario.PortUDP:      plain + "/udp",
		scenario.PortRange:    fmt.Sprintf("%d-%d:%d-%d", c.HostPort, c.HostPort+1, scenario.FirstPort, scenario.SecondPort),
		scenario.PortAddress:  secondAddress(c.Node) + ":" + plain,
		scenario.PortPrivate:  "private:" + plain,
		scenario.PortLoopback: "127.0.0.1:" + plain,
	}[c.Publish]
}

// settingsOf returns a container's labels, but for its networks, and the ports that its client publishes.
func settingsOf(c scenario.Container) (labels map[string]string, ports []string) {
	labels = map[string]string{}
	if c.Replica {
		labels["stellar.io/service"], labels["stellar.io/ready"] = scenario.ServiceName, fmt.Sprint("tcp:", scenario.FirstPort)
	}
	if c.Alias != "" {
		labels["stellar.io/aliases"] = c.Alias
	}
	if c.AAAA {
		labels["stellar.io/aaaa"] = "true"
	}
	switch {
	case c.Publish == "":
	case slices.Contains([]scenario.Client{scenario.Ctr, scenario.NerdctlLabel, scenario.Docker, scenario.DockerPlain}, c.Client) || c.Publish == scenario.PortPrivate:
		labels["stellar.io/publish"] = publishValue(c)
	default:
		ports = []string{publishValue(c)}
	}
	return labels, ports
}

// startContainer creates a container with its client, and waits until it has its addresses.
func (c *scenarioCluster) startContainer(i int) {
	if c.world.IsExternal(i) {
		c.startExternal(c.world, i)
		return
	}
	container := c.world.Containers[i]
	m, networks := c.nodes[container.Node], c.world.NetworkNames(container)
	labels, ports := settingsOf(container)
	command := append([]string{"/bin/probe"}, respondArgs(container.Name)...)
	if container.Client != scenario.NerdctlCNI && container.Client != scenario.DockerBridge {
		labels["stellar.io/network"], networks = strings.Join(networks, ","), []string{"none"}
	}
	if container.Client == scenario.DockerPlain {
		networks = []string{"bridge"}
	}
	switch container.Client {
	case scenario.Compose:
		c.project(container.Node).compose("up", "-d", "--join", "--no-deps", "--pull", "never", container.Name)
	case scenario.Ctr:
		m.containers = append(m.containers, container.Name)
		m.runContainer(testx.Run{ID: container.Name, Image: testx.ProbeName, Labels: labels, Args: command})
	default:
		args := []string{"run", "-d", "--pull=never", "--log-driver", "none", "--name", container.Name}
		for _, network := range networks {
			if container.Client == scenario.DockerBridge {
				m.eventually("Docker has the network", func() error { _, err := m.do("network", "inspect", network); return err })
			}
			args = append(args, "--net", strings.Replace(network, "default", "stellar", 1))
		}
		for _, port := range ports {
			args = append(args, "-p", port)
		}
		for key, value := range labels {
			args = append(args, "--label", key+"="+value)
		}
		_, err := m.do(slices.Concat(args, []string{testx.ProbeName}, command)...)
		c.must(err)
	}
	c.containers[i] = scenarioContainer{}
	c.findContainer(c.world, i)
}

type composeFile struct {
	Name     string                    `json:"name"`
	Services map[string]composeService `json:"services"`
	Networks map[string]composeNetwork `json:"networks"`
}

type composeService struct {
	Image    string                     `json:"image"`
	Name     string                     `json:"container_name"`
	Command  []string                   `json:"command"`
	Labels   map[string]string          `json:"labels"`
	Ports    []string                   `json:"ports,omitempty"`
	Networks map[string]composeEndpoint `json:"networks"`
}

type composeEndpoint struct {
	Priority int `json:"priority"`
}

type composeNetwork struct {
	Name     string `json:"name"`
	Internal bool   `json:"internal,omitempty"`
	External bool   `json:"external,omitempty"`
}

// project returns the project's directory on a node.
func (c *scenarioCluster) project(node int) *composeDir {
	m := c.nodes[node]
	if m.project == nil {
		m.removeAtEnd()
		m.project = m.node.project(scenario.ProjectName, c.composeFile())
	}
	return m.project
}

// composeFile describes the services of all nodes.
func (c *scenarioCluster) composeFile() string {
	file := composeFile{scenario.ProjectName, map[string]composeService{}, map[string]composeNetwork{}}
	for _, container := range c.world.Containers {
		if container.Client != scenario.Compose {
			continue
		}
		service := composeService{Image: testx.ProbeName, Name: container.Name, Command: append([]string{"/bin/probe"}, respondArgs(container.Name)...), Networks: map[string]composeEndpoint{}}
		service.Labels, service.Ports = settingsOf(container)
		for position, index := range container.Networks {
			n := c.world.Networks[index]
			service.Networks[n.Name] = composeEndpoint{Priority: 10 - position}
			file.Networks[n.Name] = composeNetwork{Name: n.Name, Internal: n.Project && n.Internal, External: !n.Project}
		}
		file.Services[container.Name] = service
	}
	text, err := json.Marshal(file) // JSON is YAML
	c.must(err)
	return string(text)
}

// findContainer waits until a container has one address in each of its networks, and no other. It
// keeps those that it had.
func (c *scenarioCluster) findContainer(w *scenario.World, i int) {
	if w.IsExternal(i) {
		c.findExternal(w, i)
		return
	}
	container, found := w.Containers[i], &c.containers[i]
	m := c.nodes[container.Node]
	if container.Client == scenario.Ctr {
		found.pid = m.pidOf(container.Name)
	} else {
		found.pid = m.pid(container.Name)
	}
	found.netns = c.netnsAt(fmt.Sprintf("/proc/%d/ns/net", found.pid))
	if container.Client == scenario.DockerBridge || container.Client == scenario.DockerPlain {
		c.findOnBridges(w, i)
		return
	}
	m.eventually(container.Name+" has its addresses", func() error {
		addrs, err := found.netns.addresses(netip.Addr.Is4)
		if err != nil || len(addrs) != len(container.Networks) {
			return errors.Join(err, fmt.Errorf("it has %v", addrs))
		}
		addresses := maps.Clone(found.addresses)
		maps.DeleteFunc(addresses, func(network int, _ netip.Addr) bool { return !slices.Contains(container.Networks, network) })
		added := slices.DeleteFunc(slices.Clone(addrs), func(a netip.Addr) bool { return slices.Contains(slices.Collect(maps.Values(addresses)), a) })
		if len(added)+len(addresses) != len(addrs) {
			return fmt.Errorf("it has %v; before: %v", addrs, found.addresses)
		}
		found.addresses = map[int]netip.Addr{}
		for _, network := range container.Networks {
			found.addresses[network] = addresses[network]
			if !addresses[network].IsValid() {
				found.addresses[network], added = added[0], added[1:]
			}
		}
		return nil
	})
}

// addresses returns a namespace's private addresses of one family, by the names of their interfaces.
func (r netnsRef) addresses(family func(netip.Addr) bool) (out []netip.Addr, err error) {
	err = r.do(func() error {
		links, err := net.Interfaces()
		slices.SortFunc(links, func(a, b net.Interface) int { return strings.Compare(a.Name, b.Name) })
		for _, link := range links {
			addrs, listErr := link.Addrs()
			err = errors.Join(err, listErr)
			for _, a := range addrs {
				if addr := netip.MustParsePrefix(a.String()).Addr(); addr.IsPrivate() && family(addr) {
					out = append(out, addr)
				}
			}
		}
		return err
	})
	return out, err
}

func (c *scenarioCluster) removeContainer(i int) {
	container := c.world.Containers[i]
	switch m := c.nodes[container.Node]; container.Client {
	case scenario.External:
		c.removeExternal(i)
	case scenario.Compose:
		c.project(container.Node).compose("rm", "--stop", "--force", container.Name)
	case scenario.Ctr:
		m.containers = slices.DeleteFunc(m.containers, func(name string) bool { return name == container.Name })
		c.must(m.containerd.Remove("default", container.Name))
	default:
		_, err := m.do("rm", "-f", container.Name)
		c.must(err)
	}
}
