//go:build release

package integration

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

const (
	oneService    = composeServer + "services: {app: {<<: *server}}\n"
	subnetPattern = "networks: {default: {ipam: {config: [{subnet: 172.29.%d.0/24}]}}}\n"
)

// TestDockerUpConnects covers the networks that `stellar compose up` connects, and those that it cannot connect.
func TestDockerUpConnects(t *testing.T) {
	t.Parallel()
	b := newAdoptionBed(t, newDocker)
	b.refusesHiddenDataRoot()
	b.connectsOwnSubnet()
	b.connectsBesideOtherProject()
	b.dropsOldLabels()
	b.failsIfContainerDisappears()
	b.revertsCopiedMAC()

	closed := b.project("closed", oneService+`networks: {default: {driver_opts: {com.docker.network.bridge.enable_icc: "false"}}}`)
	wantOutput(t, closed.try("up", "-d"), 0, "warning: network closed_default does not reach other machines")
	if got := b.endpointsOf("closed-app-1"); len(got) > 0 {
		t.Errorf("a container in a network with enable_icc=false has %+v", got)
	}
	b.project("dollar", oneService+"networks: {default: {name: a$$b}}").compose("up", "-d")
	if !b.isManaged("a$b") {
		t.Error("the network a$b is not managed")
	}
}

// upConnects checks that `up` attaches the container of an existing network, and restarts nothing.
func (b *adoptionBed) upConnects(project *composeDir, container string) {
	b.t.Helper()
	before := b.startTimes()
	wantOutput(b.t, project.try("up", "-d"), 0, "is connected in place, because it already exists")
	if after := b.startTimes(); after != before {
		b.t.Errorf("up has restarted a container:\n%s\n%s", before, after)
	}
	b.docker("exec", container, "ip", "link", "show", "ethstellar0")
}

func (b *adoptionBed) refusesHiddenDataRoot() {
	containers := filepath.Join(b.daemon.dir, "data", "containers")
	hideErr := os.Rename(containers, containers+".hidden")
	result := b.project("hidden", oneService).try("up", "-d")
	if err := errors.Join(hideErr, os.Rename(containers+".hidden", containers)); err != nil {
		b.t.Fatal(err)
	}
	wantOutput(b.t, result, 7, "ProtectHome")
	if len(b.projectNetworks("hidden")) > 0 || b.docker("ps", "--all", "--quiet") != "" {
		b.t.Error("a refused up has created a network or a container")
	}
}

func (b *adoptionBed) connectsOwnSubnet() {
	project := b.project("mail", oneService+fmt.Sprintf(subnetPattern, 1))
	project.plain("up", "-d")
	b.upConnects(project, "mail-app-1")
	before := b.startTimes()
	project.plain("up", "-d")
	if b.startTimes() != before {
		b.t.Error("a plain up has recreated the container")
	}
	project.compose("down")
	project.plain("run", "--rm", "app", "ip", "link", "show", "ethstellar0")
	b.project("unborn", oneService+fmt.Sprintf(subnetPattern, 2)).compose("run", "--rm", "app", "ip", "link", "show", "ethstellar0")
}

func (b *adoptionBed) connectsBesideOtherProject() {
	const file = oneService + "networks: {default: {name: proxy, external: true}}"
	b.docker("network", "create", "proxy")
	front, wiki := b.project("front", file), b.project("wiki", file)
	front.plain("up", "-d")
	wiki.plain("up", "-d")
	b.upConnects(front, "front-app-1")
	wiki.plain("down")
	front.compose("up", "-d")
	if b.isManaged("proxy") {
		b.t.Error("up has converted a connected network")
	}
}

func (b *adoptionBed) dropsOldLabels() {
	project := b.project("old", oneService+fmt.Sprintf(subnetPattern, 3))
	project.write("compose.override.yaml", compose.OverrideHeader+"services: {app: {labels: {stellar.io/network: old-default}}}")
	if err := b.stopAgent(syscall.SIGTERM); err != nil {
		b.t.Fatal(err)
	}
	project.plain("up", "-d")
	before := b.startTimes()
	project.compose("up", "-d")
	if b.startTimes() != before {
		b.t.Error("up has dropped the labels without the agent")
	}
	b.startAgent()
	b.awaitReady()
	wantOutput(b.t, project.try("up", "-d"), 0, "will recreate old-app-1 once")
	b.docker("exec", "old-app-1", "ip", "link", "show", "ethstellar0")
	if text, err := os.ReadFile(filepath.Join(project.path, "compose.override.yaml")); err != nil || strings.Contains(string(text), "old-default") {
		b.t.Errorf("the override is %q (%v)", text, err)
	}
}

// recreateAsUpdater creates a container again from its inspected settings, which include Docker's MAC address.
func (b *adoptionBed) recreateAsUpdater(name string) {
	var old struct {
		Config, HostConfig map[string]any
		NetworkSettings    struct{ Networks map[string]any }
	}
	docker := dockerstate.NewAPI(b.daemon.socket())
	if err := docker.Get(b.t.Context(), "/containers/"+name+"/json", "", &old); err != nil {
		b.t.Fatal(err)
	}
	request := old.Config
	request["HostConfig"], request["NetworkingConfig"] = old.HostConfig, map[string]any{"EndpointsConfig": old.NetworkSettings.Networks}
	_, removeErr := b.daemon.do("rm", "--force", name)
	if err := errors.Join(removeErr, docker.Send(b.t.Context(), http.MethodPost, "/containers/create?name="+name, request)); err != nil {
		b.t.Fatal(err)
	}
	b.docker("start", name)
}

func (b *adoptionBed) revertsCopiedMAC() {
	early := b.project("early", oneService)
	early.plain("up", "-d")
	b.recreateAsUpdater("early-app-1")
	b.upConnects(early, "early-app-1")

	b.project("late", oneService).compose("up", "-d")
	b.recreateAsUpdater("late-app-1")
	b.project("licensed", composeServer+`services: {app: {<<: *server, networks: {default: {mac_address: "02:11:22:33:44:55"}}}}`).compose("up", "-d")
	wantOutput(b.t, early.with(nil, binary, "docker", "revert"), 7, "late-app-1 loses the MAC address", "licensed-app-1 has a fixed MAC address")
	b.docker("exec", "late-app-1", "true")
	if b.isManaged("late_default") || !b.isManaged("licensed_default") {
		b.t.Error("only the chosen MAC address must block the revert")
	}
}

func (b *adoptionBed) failsIfContainerDisappears() {
	project := b.project("gone", oneService)
	project.compose("up", "-d")
	b.proxy.intercept.Store(new(func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
		if r.Method == http.MethodDelete {
			b.proxy.intercept.Store(nil)
			if _, err := b.daemon.do("rm", "gone-app-1"); err != nil {
				b.t.Error(err)
			}
		}
		forward.ServeHTTP(w, r)
	}))
	wantOutput(b.t, project.with(nil, binary, "docker", "revert"), 1, "gone-app-1 ran before its network got new addresses")
}
