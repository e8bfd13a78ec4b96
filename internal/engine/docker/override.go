package docker

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
)

// OverrideHelp describes the verb that only Docker has.
const OverrideHelp = "With Docker, `stellar compose override [--join] [-o FILE] [SERVICE…]` creates the networks and\n" +
	"saves Stellar's settings as compose.override.yaml, for deployment by plain `docker compose`."

// attachTimeout is how long `up --detach` waits for the agent to attach the containers.
const attachTimeout = 3 * time.Second

// up serves the verbs that create containers. Without an agent, the project runs on this machine alone.
func (c *Compose) up(ctx context.Context) error {
	detached := c.line.Verb == "up" && (c.line.Switch("detach") || c.line.Switch("wait"))
	if detached { // Compose stops the containers that it recreates, and a dropped SSH connection must not leave them stopped.
		c.env.SurviveHangup()
	}
	cl, err := c.loadAndConnect(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	services, err := c.selectServices(ctx, cl)
	if err != nil {
		return err
	}
	err = c.prepare(ctx, cl, services)
	offline := api.CodeOf(err) == api.CodeUnreachable || api.CodeOf(err) == api.CodeNotInitialized
	switch {
	case api.CodeOf(err) == api.CodeNotInitialized:
		c.env.Warn("the project reaches no other machine until you have typed `stellar cluster init` or `stellar cluster join`, and repeat this command: %v", err)
	case offline:
		c.env.Warn("the project reaches no other machine until `stellar status` shows ready and you repeat this command: %v", err)
	case err != nil:
		return err
	}
	if err := c.findParts(ctx); err != nil {
		return err
	}
	project, share := c.wholeProject(ctx), c.cluster.Share
	c.leaveLinksToDocker(ctx, project)
	if !offline {
		c.saveSelection(project)
	}
	here := slices.Concat(share.Here(), services)
	if err := c.addOverride(override(c.forDryRun(project), c.line.OneOff(), c.parts, selection(share.Split(), here))); err != nil {
		return err
	}
	if share.Split() {
		if len(services) == 0 && len(c.line.Args) == 0 {
			return nil
		}
		if err := c.nameServices(ctx, services, here); err != nil {
			return engine.PassOn(err, c.env.Stderr)
		}
	}
	if detached && c.line.Switch("dry-run") {
		c.predictSidecarRestarts(ctx)
	}
	if !detached || c.line.Switch("dry-run") {
		return c.exec()
	}
	began := time.Now()
	if err := c.runChild(); err != nil {
		return err
	}
	if err := c.restartDisconnectedSidecars(ctx, began); err != nil || offline {
		return err
	}
	c.warnUnattached(ctx, cl)
	return nil
}

// loadAndConnect connects to the agent and lists Docker's networks while compose reads the project, which takes longer than both.
// It lists the networks after it has connected, because an agent that is starting may still change the networks.
func (c *Compose) loadAndConnect(ctx context.Context) (cl *client.Client, err error) {
	connecting, cancel := context.WithCancel(ctx)
	defer cancel()
	var group sync.WaitGroup
	group.Go(func() {
		if cl, err = c.env.ConnectOrDial(connecting); err == nil {
			listing, done := context.WithTimeout(connecting, engine.WaitTimeout)
			defer done()
			_ = c.readNetworks(listing) // The first step that needs the list tries again.
		}
	})
	loadErr := c.load(ctx)
	if loadErr != nil {
		cancel()
	}
	group.Wait()
	if loadErr == nil {
		return cl, err
	}
	if err == nil {
		cl.Close()
	}
	return nil, engine.PassOn(loadErr, c.env.Stderr)
}

// forDryRun returns the project for which `up` writes its override. A dry run creates no network, so compose would
// miss a new network that the override declares as external. The override skips networks that are marked external already.
func (c *Compose) forDryRun(project *compose.Project) *compose.Project {
	if !c.line.Switch("dry-run") {
		return project
	}
	marked := *project
	marked.Networks = maps.Clone(project.Networks)
	for key, n := range marked.Networks {
		n.External = n.External || c.parts[n.Name] != "" && c.inDocker[n.Name].id == ""
		marked.Networks[key] = n
	}
	return &marked
}

// saveOverride creates the networks, and writes the override to a file or, for "-", to standard output.
func (c *Compose) saveOverride(ctx context.Context) error {
	if err := c.load(ctx); err != nil {
		return engine.PassOn(err, c.env.Stderr)
	}
	for _, name := range c.line.Args {
		if !slices.Contains(c.plan.Services(nil, false), name) {
			return api.Errorf(api.CodeNotFound, "no such service: %s", name)
		}
	}
	path := cmp.Or(c.line.Value("output"), c.overridePath())
	if err := refuseSymlink(path); err != nil {
		return err
	}
	if path != "-" && engine.Exists(path) && !compose.IsOverride(path) {
		return api.Errorf(api.CodeConflict, "%s exists, and Stellar has not written it", path).
			WithHint("choose another file with -o compose.stellar.yaml, and add it to COMPOSE_FILE in .env")
	}
	cl, err := c.env.Dial()
	if err != nil {
		return err
	}
	defer cl.Close()
	services, err := c.selectServices(ctx, cl)
	if err != nil {
		return err
	}
	if err := c.prepare(ctx, cl, services); err != nil {
		return err
	}
	if err := c.findParts(ctx); err != nil {
		return err
	}
	c.leaveLinksToDocker(ctx, c.project)
	override := c.savedOverride(c.project)
	if path == "-" || c.line.Switch("dry-run") {
		_, err := c.env.Stdout.Write(override)
		return err
	}
	if err := writeProjectFile(path, override); err != nil {
		return err
	}
	_, err = fmt.Fprintf(c.env.Stdout, "Wrote %s. Repeat this command when services or networks change.\n", strings.Trim(strconv.Quote(path), `"`))
	return err
}

// overridePath returns where plain `docker compose` finds an override for the project's files.
func (c *Compose) overridePath() string {
	if files := slices.Concat(c.line.Files, c.found); len(files) > 0 {
		return compose.OverrideFile(filepath.Dir(files[0]))
	}
	return compose.OverrideFile(".")
}

// selects reports whether a plain `docker compose up` must be kept from starting all services. That begins when the user
// has started or removed some of them by name in a cluster of several nodes: another machine can start the rest at any time, and
// nothing on this one could then write the file.
func (c *Compose) selects(project *compose.Project) bool {
	share := c.cluster.Share
	for name, s := range project.Services {
		if !c.alone && len(s.Profiles) == 0 && (len(share.Here()) > 0 || c.line.Verb == "down") && !slices.Contains(share.Here(), name) {
			return true
		}
	}
	return share.Split()
}

// savedOverride returns the override for plain `docker compose`.
func (c *Compose) savedOverride(project *compose.Project) []byte {
	here := slices.Clone(c.cluster.Share.Here())
	for name, s := range project.Services {
		if len(s.Profiles) > 0 && !c.cluster.Share.Split() {
			here = append(here, name)
		}
	}
	return override(project, nil, c.parts, selection(c.selects(project), here))
}

// saveSelection makes a plain `docker compose up` start only this machine's services, and updates an override that was saved
// before. It writes a new one only where Docker reads it unasked, and never over a file of the user.
func (c *Compose) saveSelection(project *compose.Project) {
	path := cmp.Or(c.saved, c.overridePath())
	if c.line.Switch("dry-run") || c.saved == "" && (!c.selects(project) || c.listed || c.line.Value("project-name") != "") {
		return
	}
	if _, err := os.Lstat(path); c.saved == "" && err == nil {
		c.env.Warn("%s is yours, so a plain `docker compose up` here would start the services of other machines too; "+
			"type `stellar compose override -o compose.stellar.yaml`, and add that file to COMPOSE_FILE in .env", path)
		return
	}
	text := c.savedOverride(project)
	if old, _ := os.ReadFile(path); bytes.Equal(old, text) { // none is not equal
		return
	}
	if err := writeProjectFile(path, text); err != nil {
		c.env.Warn("a plain `docker compose up` here may start the services of other machines: %v", err)
		return
	}
	c.env.Say("Saved this machine's services in %s, for plain `docker compose`.", path)
}
