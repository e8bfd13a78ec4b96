package dockernet

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

const plainJSON = `{"Id": "aaaa", "Name": "shop_front", "Driver": "bridge", "EnableIPv6": false, "Attachable": true, "Future": {"Size": 9007199254740993},
"IPAM": {"Driver": "default", "Config": [{"Subnet": "172.18.0.0/16", "Gateway": "172.18.0.1"}]},
"Labels": {"com.docker.compose.project": "shop", "com.docker.compose.network": "front", "com.docker.compose.config-hash": "1f"}}`

// situation holds the inputs of decide. Initially, a compose project is running on a plain network, and
// `stellar compose up` asks the agent to manage that network.
type situation struct {
	request
	host
	saved   record
	stellar StellarNetwork
	current network
	leases  []Lease
}

func newSituation(t *testing.T) *situation {
	t.Helper()
	s := &situation{stellar: StellarNetwork{Name: "shop-front", Project: "shop", Subnet: netip.MustParsePrefix("10.64.1.0/24"), Prefix: netip.MustParsePrefix("10.64.0.0/20")}}
	if err := json.Unmarshal([]byte(plainJSON), &s.current); err != nil {
		t.Fatal(err)
	}
	s.action, s.declared = api.DockerManage, defaultNetwork("shop_front")
	s.spec = api.DockerNetworkSpec{Name: "shop_front", Network: "shop-front", Labels: map[string]string{composeNetworkLabel: "front"}}
	s.declared.Labels = map[string]string{composeProjectLabel: "shop"}
	s.networks = map[string]network{}
	s.containers = []container{{id: "db", name: "db", running: true, endpoints: map[string]endpoint{"shop_front": {networkID: "aaaa"}}}}
	return s
}

// converted changes the situation as if release 28fd888c had converted the network.
func (s *situation) converted() {
	s.saved = record{DockerNetworkSpec: s.spec, Original: s.current}
	s.current = s.current.managedFor(s.stellar)
}

// absent changes the situation as if the project had never run.
func (s *situation) absent() { s.current, s.containers = network{}, nil }

// unfinishedConversion returns a conversion that release 28fd888c has saved, and that the upgraded agent must complete.
// Every other replacement takes the same steps.
func (s *situation) unfinishedConversion() *conversion {
	s.networks[s.current.Name] = s.current
	return conversionOf([]decision{{replacement: replace(s.current, s.current.managedFor(s.stellar))}}, s.host)
}

func (s *situation) external() { s.spec.External, s.spec.Labels, s.declared = true, nil, network{} }

func (s *situation) decide() decision {
	if s.current.exists() {
		s.networks[s.current.Name] = s.current
	}
	c := Cluster{Networks: map[string]StellarNetwork{s.stellar.Name: s.stellar}, Leases: s.leases}
	c.Networks[ipam.DefaultNetwork] = StellarNetwork{Prefix: netip.MustParsePrefix("10.64.0.0/12")}
	return decide(s.request, records{s.saved.Name: s.saved}, c, s.host)
}

// summary formats the decision's first target and the decision's obstacle as one line.
func (d decision) summary() string {
	if d.blocked.reason != "" {
		return "blocked: " + d.blocked.reason
	}
	text := "keep"
	if d.replacement != nil {
		switch target := d.replacement.target(); {
		case target.Name == "":
			text = "remove"
		case target.isManaged():
			text = "managed"
		case target.subnet().IsValid():
			text = "plain " + target.subnet().String()
		default:
			text = fmt.Sprintf("plain of project %q", target.Labels[composeProjectLabel])
		}
	}
	if d.record.Obstacle != "" && d.record.Obstacle != revertedObstacle {
		text += ": " + d.record.Obstacle
	}
	return text
}

func TestDecide(t *testing.T) {
	t.Parallel()
	const exists, original = "keep: it already exists", "plain 172.18.0.0/16"
	dockerHalf := netip.MustParseAddr("10.64.1.200")
	revert := func(s *situation) { s.converted(); s.action = api.DockerRevert }
	release := func(s *situation) { s.converted(); s.action, s.containers = api.DockerRelease, nil }
	for _, tt := range []struct {
		name   string
		change func(*situation)
		want   string
	}{
		{"a running project", func(*situation) {}, exists},
		{"a network without containers", func(s *situation) { s.containers = nil }, exists},
		{"a reverted network", func(s *situation) { s.saved = record{DockerNetworkSpec: s.spec, Original: s.current} }, exists},
		{"a new project", (*situation).absent, "managed"},
		{"a second up", (*situation).converted, "keep"},
		{"an external network", (*situation).external, exists},
		{"an unlisted external network on a Swarm worker", func(s *situation) {
			s.external()
			s.current, s.info.Swarm = network{}, swarmInfo{LocalNodeState: "active"}
		}, "keep: it may be a Swarm overlay, which a worker does not list"},
		{"an unlisted external network on a Swarm manager", func(s *situation) {
			s.external()
			s.current, s.info.Swarm = network{}, swarmInfo{LocalNodeState: "active", ControlAvailable: true}
		}, "managed"},
		{"a pruned managed network on a Swarm worker", func(s *situation) {
			s.external()
			s.converted()
			s.current, s.info.Swarm = network{}, swarmInfo{LocalNodeState: "active"}
		}, "managed"},
		{"a new project on a Swarm worker", func(s *situation) { s.current, s.info.Swarm = network{}, swarmInfo{LocalNodeState: "active"} }, "managed"},
		{"an option in the file", func(s *situation) { s.spec.Options = map[string]string{"icc": "false"} }, "keep: it has the option icc"},
		{"revert with a fixed address", func(s *situation) {
			revert(s)
			s.containers[0].endpoints["shop_front"] = endpoint{fixedAddress: dockerHalf}
		}, "blocked: the container db has a fixed address in it"},
		{"revert with unreadable settings", func(s *situation) { revert(s); s.containers[0].unreadable = errors.New("denied") },
			"blocked: the agent cannot read the settings of the container db: denied"},
		{"revert with a sidecar with --rm", func(s *situation) {
			revert(s)
			s.containers = append(s.containers, container{id: "shell", name: "shell", networkMode: "container:db", running: true, autoRemove: true})
		}, "blocked: the container shell was started with --rm, so a restart would remove it"},
		{"a lease of nerdctl in Docker's half", func(s *situation) { s.absent(); s.leases = []Lease{{Addr: dockerHalf, Container: "other"}} },
			"keep: another container has 10.64.1.200, in the half of this machine's subnet that Docker needs"},
		{"a lease of a member in Docker's half", func(s *situation) {
			s.converted()
			s.stellar.Internal, s.leases = true, []Lease{{Addr: dockerHalf, Container: "db", Docker: true}}
		}, "managed"},
		{"an overlapping network", func(s *situation) { s.absent(); s.networks["other"] = defaultNetwork("other").managedFor(s.stellar) },
			"keep: Docker's network other has addresses in 10.64.0.0/20"},
		{"an earlier failure", func(s *situation) {
			s.absent()
			s.saved.DockerNetworkSpec = s.spec
			s.saved.Obstacle = "Docker cannot create it"
		}, "managed"},
		{"the owner's obstacle binds a guest", func(s *situation) {
			s.saved = record{DockerNetworkSpec: s.spec, ObstacleProject: "shop"}
			s.saved.Obstacle = "a label"
			s.external()
		}, "keep: a label"},
		{"the owner's obstacle binds a project that declares the same name", func(s *situation) {
			s.saved = record{DockerNetworkSpec: s.spec, ObstacleProject: "other"}
			s.saved.Obstacle = "a label"
		}, "keep: a label"},
		{"the owner lifts its obstacle", func(s *situation) {
			s.absent()
			s.saved = record{DockerNetworkSpec: s.spec, ObstacleProject: "shop"}
			s.saved.Obstacle = "a label"
		}, "managed"},
		{"revert during compose run --rm", func(s *situation) {
			revert(s)
			s.containers[0].autoRemove, s.containers[0].labels = true, map[string]string{"com.docker.compose.oneoff": "True"}
		}, "blocked: the one-off container db is still running"},
		{"revert with a sidecar of a stopped container", func(s *situation) {
			revert(s)
			s.containers[0].running = false
			s.containers = append(s.containers, container{id: "side", name: "side", networkMode: "container:db", running: true})
		}, "blocked: the container side could not start again while db is stopped"},
		{"a guest's obstacle does not convert back", func(s *situation) { s.converted(); s.external(); s.spec.Obstacle = "a fixed address" }, "keep"},
		{"a new firewall backend", func(s *situation) { s.converted(); s.info.FirewallBackend.Driver = "nftables" }, original + ": Docker's firewall backend is nftables"},
		{"a new subnet in the file", func(s *situation) {
			s.converted()
			s.spec.Obstacle, s.declared.IPAM.Config = "ipam", []pool{{Subnet: "10.5.0.0/24"}}
		}, "plain 10.5.0.0/24: ipam"},
		{"internal in the file", func(s *situation) { s.converted(); s.stellar.Internal = true }, "managed"},
		{"revert", revert, original},
		{"revert without an original", func(s *situation) { revert(s); s.saved = record{} }, `plain of project "shop"`},
		{"revert while a VPN has the subnet", func(s *situation) { revert(s); s.routes = []netip.Prefix{netip.MustParsePrefix("172.18.5.0/24")} }, `plain of project "shop"`},
		{"revert with --rm", func(s *situation) { revert(s); s.containers[0].autoRemove = true },
			"blocked: the container db was started with --rm, so a restart would remove it"},
		{"down", release, "remove"},
		{"down with an external network", func(s *situation) { s.external(); release(s) }, original},
		{"down with a stopped container", func(s *situation) { s.converted(); s.action, s.containers[0].running = api.DockerRelease, false },
			"blocked: the container db uses it"},
	} {
		s := newSituation(t)
		tt.change(s)
		if got := s.decide().summary(); got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", tt.name, got, tt.want)
		}
	}
}

// TestUnknownFieldsSurvive checks that an unknown JSON field from a newer Docker version is preserved in the managed
// network, the saved record and the restored network.
func TestUnknownFieldsSurvive(t *testing.T) {
	t.Parallel()
	s, disk := newSituation(t), store{dir: t.TempDir()}
	s.converted()
	s.stellar.Internal = true // The managed network must be replaced.
	d := s.decide()
	_, firstErr := disk.load()
	saveErr := disk.update(func(all records) { all["shop_front"] = d.record })
	if _, err := disk.load(); errors.Join(firstErr, saveErr, err) != nil {
		t.Fatal(firstErr, saveErr, err)
	}
	s.saved, s.current, s.action = disk.records()["shop_front"], d.replacement.target(), api.DockerRevert
	for _, n := range []network{s.current, s.decide().replacement.target()} {
		if text, err := json.Marshal(creationOf(n)); err != nil || !strings.Contains(string(text), `"Future":{"Size":9007199254740993}`) {
			t.Errorf("got %s (%v)", text, err)
		}
	}
}

func TestRecordsOfRelease690196b6(t *testing.T) {
	t.Parallel()
	const file = `{"shop_front": {"name": "shop_front", "network": "shop-front", "labels": {"a": "b"}, "options": {"c": "d"}},
"proxy": {"name": "proxy", "network": "proxy", "obstacle": "Docker refuses it", "external": true, "refused": true}}`
	disk := store{dir: t.TempDir()}
	if err := os.WriteFile(filepath.Join(disk.dir, RecordFile), []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	if unfinished, err := disk.load(); err != nil || unfinished != nil {
		t.Fatal(unfinished, err)
	}
	want := []api.DockerNetworkSpec{
		{Name: "shop_front", Network: "shop-front", Labels: map[string]string{"a": "b"}, Options: map[string]string{"c": "d"}},
		{Name: "proxy", Network: "proxy", Obstacle: "Docker refuses it", External: true},
	}
	got := []api.DockerNetworkSpec{disk.records()["shop_front"].DockerNetworkSpec, disk.records()["proxy"].DockerNetworkSpec}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
