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

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
)

// This file saves Stellar's settings in a compose override file, so that a plain `docker compose` behaves like
// `stellar compose`.

// saveOverride implements `stellar compose override`. It writes the override to a file, or to standard output for `-o
// -`. It first creates the project's Stellar networks, because a plain `docker compose up` cannot do that later.
func (c *Compose) saveOverride(ctx context.Context) error {
	if err := c.load(ctx); err != nil {
		return engine.PassOn(err, c.env.Stderr)
	}
	for _, name := range c.line.Args {
		if !slices.Contains(c.plan.Services(nil, false), name) {
			return api.Errorf(api.CodeNotFound, "no such service: %s", name)
		}
	}
	path := cmp.Or(c.line.Value("output"), c.saved, c.overridePath())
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
	if err := c.findManaged(ctx); err != nil {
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
	c.hideFromGit(ctx, path)
	c.recordFiles(ctx, cl, path)
	_, err = fmt.Fprintf(c.env.Stdout, "Wrote %s. Repeat this command when services or networks change.\n", strings.Trim(strconv.Quote(path), `"`))
	return err
}

// overridePath returns the path of the override file that `docker compose` loads automatically for this project.
func (c *Compose) overridePath() string {
	if files := slices.Concat(c.line.Files, c.found); len(files) > 0 {
		return compose.OverrideFile(filepath.Dir(files[0]))
	}
	return compose.OverrideFile(".")
}

// savedDisablesServices reports whether the saved override file disables any service on this machine.
func (c *Compose) savedDisablesServices() bool {
	text, _ := input.File(c.saved, compose.MaxFile) // If no override is saved, the read fails and text is empty.
	return bytes.Contains(text, []byte(elsewhereProfile))
}

// needsOverride reports whether Stellar must save an override file for a plain `docker compose up`. Without the file,
// that command could start other machines' services or drop the label stellar.io/links.
func (c *Compose) needsOverride(project *compose.Project) bool {
	return c.mustRestrictServices(project) || c.linksToOtherProfile(project)
}

// mustRestrictServices reports whether the override file must restrict a plain `docker compose up` to this machine's
// services. That is always the case for a multi-machine project.
func (c *Compose) mustRestrictServices(project *compose.Project) bool {
	local := c.cluster.Local
	for name, s := range project.Services {
		userHasChosen := len(local.Here()) > 0 || c.line.Verb == "down"
		wouldStartUnasked := len(s.Profiles) == 0 && !slices.Contains(local.Here(), name)
		if !c.alone && userHasChosen && wouldStartUnasked {
			// The user runs only part of the project here, so another machine may start the rest at any time. A plain
			// `docker compose up` here would then start those services a second time. Disable them in advance, because
			// nothing updates this machine's override file when the other machine starts them.
			return true
		}
	}
	return local.Split()
}

// savedOverride returns the override for plain `docker compose`.
func (c *Compose) savedOverride(project *compose.Project) []byte {
	if c.leavesSelectionToProfiles() {
		return c.labelsOverride(project)
	}
	if !c.mustRestrictServices(project) {
		return override(project, nil, c.managed, selection{}.lines)
	}
	here := slices.Clone(c.cluster.Local.Here())
	for name, s := range project.Services {
		if len(s.Profiles) > 0 && !c.cluster.Local.Split() {
			here = append(here, name)
		}
	}
	return override(project, nil, c.managed, c.selectionOf(project, here).lines)
}

// leavesSelectionToProfiles reports whether the user's compose profiles alone decide which services run on this
// machine. If so, the override file does not need to disable any service.
func (c *Compose) leavesSelectionToProfiles() bool {
	requested := c.saved != "" || c.line.Verb == compose.OverrideVerb
	// If the user asked for an override file in a single-machine project, the file must cover every profile.
	mustCoverAllProfiles := requested && !c.cluster.Local.Split()
	return c.cluster.Local.ByProfiles() && !mustCoverAllProfiles
}

// labelsOverride returns the override file for a project that uses compose profiles to assign services to machines. The
// profiles already disable the other machines' services, so the file only has to add Stellar's labels to the local
// ones.
//
// Normally only services with `links` need a label. If no service needs one, the result equals emptyOverride.
func (c *Compose) labelsOverride(project *compose.Project) []byte {
	local := *project
	local.Services = maps.Clone(project.Services)
	maps.DeleteFunc(local.Services, func(name string, _ compose.ServiceConfig) bool { return !slices.Contains(c.cluster.Local.Here(), name) })
	b := bytes.NewBufferString(compose.OverrideHeader)
	newPlan(&local, nil).WriteServices(b, func(s *compose.Service) []string { return compose.LabelLines(s.Labels) })
	return b.Bytes()
}

const emptyOverride = compose.OverrideHeader + "services: {}\n"

// saveSelection writes the override file that limits a plain `docker compose up` to this machine's services. It returns
// the file's path, or "" if no file is saved. It never overwrites a file that the user wrote.
func (c *Compose) saveSelection(ctx context.Context, project *compose.Project) string {
	path, isNew := cmp.Or(c.saved, c.overridePath()), c.saved == ""
	// Create a new file only if compose would load it automatically.
	readUnasked := !c.listed && c.line.Value("project-name") == ""
	needsNew := isNew && readUnasked && c.needsOverride(project)
	wanted := !isNew || needsNew
	if c.line.Switch("dry-run") || !wanted {
		return ""
	}
	text := c.savedOverride(project)
	if c.leavesSelectionToProfiles() && string(text) == emptyOverride && !c.listed {
		c.removeSaved()
		return ""
	}
	if isNew && !compose.IsMissing(path) {
		harm := "start the services of other machines too"
		if c.leavesSelectionToProfiles() {
			harm = "remove the labels that services need to reach other machines"
		}
		c.env.Warn("Stellar does not overwrite your %s, so a plain `docker compose up` here would %s; "+
			"type `stellar compose override -o %s`, and add that file to COMPOSE_FILE in .env", path, harm, compose.ListedOverride)
		return ""
	}
	if old, _ := input.Bytes(path, compose.MaxFile); !bytes.Equal(old, text) { // A missing file reads as empty, so it is written.
		if err := writeProjectFile(path, text); err != nil {
			c.env.Warn("a plain `docker compose up` here may start the services of other machines: %v", err)
			return c.saved
		}
		c.env.Say("Saved this machine's services in %s, for plain `docker compose`.", path)
	}
	c.hideFromGit(ctx, path)
	return path
}

func (c *Compose) removeSaved() {
	if c.saved == "" {
		return
	}
	if err := os.Remove(c.saved); err != nil {
		c.env.Warn("an outdated override still overrules the profiles for plain `docker compose`: %v", err)
		return
	}
	c.env.Say("Removed %s, because the profiles place the services.", c.saved)
}
