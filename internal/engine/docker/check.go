package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/project"
)

// ProjectChecks is the result of CheckProjects. The zero value has no projects.
type ProjectChecks struct {
	placements []api.Placement
	checks     []*projectCheck
}

// CheckProjects compares this machine's projects with their compose files. It checks:
//   - each project's networks;
//   - the override file that Stellar saved;
//   - settings that do not work when a project spans several machines.
//
// `docker` is the path of the docker program, or "" if Docker is not installed. CheckProjects fails while the agent is
// starting, or has not joined a cluster.
//
// The agent cannot run this check, because the agent cannot read compose files in home directories.
func CheckProjects(ctx context.Context, cl *client.Client, docker string) (ProjectChecks, error) {
	all, err := cl.Placements(ctx)
	if err != nil {
		return ProjectChecks{}, err
	}
	status, err := cl.Status(ctx)
	if err != nil {
		return ProjectChecks{}, err
	}
	_, isDown := status.Check(cause.DockerDown) // See reportsDockerDown.
	var checks []*projectCheck
	var group errgroup.Group
	group.SetLimit(4)
	for _, p := range all {
		if !p.Local || len(p.Services) == 0 {
			continue
		}
		shared := project.Of(p, all)
		k := &projectCheck{cl: cl, docker: docker, own: p, split: shared.Split(), all: all, files: filesOf(p), hazards: compose.RecordedHazards(shared)}
		checks = append(checks, k)
		isDeployed := shared.IsActive() || shared.Split()
		switch {
		case !isDeployed || k.files == nil:
		case isDown:
			k.err = errors.New("dockerd does not run")
		default:
			group.Go(func() error { k.err = k.run(ctx); return nil })
		}
	}
	_ = group.Wait() // Each check keeps its own error.
	return ProjectChecks{placements: all, checks: checks}, nil
}

// AddTo adds the warnings to the report, and a note for each project that could not be read.
func (c ProjectChecks) AddTo(report *api.CheckReport) {
	for _, k := range c.checks {
		for _, f := range slices.Concat(k.findings, k.hazardFindings()) {
			f.Node = report.Node
			report.Items = append(report.Items, f)
		}
		if k.err != nil {
			report.Notes = append(report.Notes, fmt.Sprintf("the compose files of project %s: %v", k.own.Project, k.err))
		}
	}
	var others []string
	for _, n := range report.Nodes {
		if slices.ContainsFunc(c.placements, func(p api.Placement) bool { return !p.Local && p.Node == n.Node && len(p.Services) > 0 }) {
			others = append(others, n.Node)
		}
	}
	if len(others) > 0 {
		limit := "the compose files on " + strings.Join(others, ", ") + ": `stellar check` reads them only on the machine where you type it"
		report.Notes, report.Limits = append(report.Notes, limit), append(report.Limits, limit)
	}
}

// reportsDockerDown reports whether the agent has found that this machine's dockerd does not run. The check must then run
// no docker command. Even `docker compose config` connects to Docker's socket, and systemd then starts dockerd.
func reportsDockerDown(report api.CheckReport) bool {
	return slices.ContainsFunc(report.Items, func(f api.CheckFinding) bool { return f.Code == cause.DockerDown && f.Subject == report.Node })
}

// projectCheck holds the inputs and results of checking one compose project.
type projectCheck struct {
	cl     *client.Client
	docker string
	own    api.Placement
	split  bool
	all    []api.Placement
	files  *api.ComposeFiles

	hazards  []string // warnings about settings that fail across machines; run replaces the warnings that `up` recorded
	findings []api.CheckFinding
	err      error // why the check is incomplete
}

func (k *projectCheck) report(code, subject, format string, args ...any) {
	fix := k.files.Command + " up -d"
	// The user started this single-machine project with a list of services. The suggested command needs a list too,
	// because a bare `up` would start every service.
	if !k.split && len(k.own.Named) > 0 {
		fix += " " + strings.Join(k.own.Services, " ")
	}
	k.findings = append(k.findings, api.CheckFinding{Code: code, Severity: api.SeverityWarning, Subject: subject, Message: fmt.Sprintf(format, args...), Mend: fix})
}

func (k *projectCheck) hazardFindings() (findings []api.CheckFinding) {
	for _, hazard := range k.hazards {
		problem, fix := compose.SplitHazard(hazard)
		findings = append(findings, api.CheckFinding{
			Code: cause.ComposeSplit, Severity: api.SeverityWarning, Subject: k.own.Project,
			Message: "in project " + k.own.Project + ", " + problem, Mend: fix + "; then, in the project's folder: stellar compose up -d",
		})
	}
	return findings
}

func (k *projectCheck) run(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*engine.CallTimeout)
	defer cancel()
	for _, path := range k.files.Files {
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%w; %s", err, compose.ForgetHint(k.own.Project))
		} else if err != nil {
			return err
		}
	}
	if path := k.files.Override; path != "" && k.split && compose.IsMissing(path) {
		k.report(cause.ComposeOverride, k.own.Project, "the override %s of project %s is missing, so a plain `docker compose up` fails or starts the services of other machines", path, k.own.Project)
	}
	text, err := configAsOwner(ctx, k.docker, k.own.Project, k.files)
	if err != nil {
		return err
	}
	project, err := parseProject(text)
	if err != nil {
		return err
	}
	plan := newPlan(project, nil)
	local := compose.LocalServicesOf(plan, k.all)
	k.hazards = local.Hazards()
	if reason := overrideDefect(k.files.Override, project, local); reason != "" {
		k.report(cause.ComposeOverride, k.own.Project, "the override %s of project %s is outdated or from another machine: %s", k.files.Override, k.own.Project, reason)
	}
	return k.checkNetworks(ctx, project, plan)
}

// configAsOwner returns the output of `docker compose config` for the user's files, with all profiles enabled. Its error omits
// compose's message, which may quote a secret.
func configAsOwner(ctx context.Context, docker, project string, files *api.ComposeFiles, flags ...string) ([]byte, error) {
	if docker == "" {
		return nil, errors.New("docker is not in $PATH")
	}
	line := command{Files: files.Files, EnvFiles: files.EnvFiles, project: []string{"--project-name", project, "--project-directory", files.Directory}}
	paths := slices.Concat([]string{files.Directory}, files.Files, files.EnvFiles)
	cmd := commandAsOwner(ctx, paths, docker, line.With(slices.Concat(allProfiles, flags)...)...)
	cmd.Dir, cmd.Env = files.Directory, append(cmd.Env, "PWD="+files.Directory)
	text, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("`docker compose config` fails in %s, perhaps because a variable is unset or a file is unreadable: %w", files.Directory, err)
	}
	return text, nil
}

// overrideDefect checks the compose override file that Stellar saved at path. It returns the reason why the file is
// wrong for this machine, or "" if it finds no defect.
func overrideDefect(path string, project *compose.Project, local *compose.LocalServices) string {
	if !compose.IsOverride(path) {
		return ""
	}
	var saved compose.Project
	if text, err := input.File(path, compose.MaxFile); err != nil || yaml.Unmarshal(text, &saved) != nil {
		return "it is not valid YAML"
	}
	disables := func(name string) bool { return slices.Contains(saved.Services[name].Profiles, elsewhereProfile+name) }
	for _, name := range slices.Sorted(maps.Keys(project.Services)) {
		startsEverywhere := len(project.Services[name].Profiles) == 0
		switch {
		case disables(name) && slices.Contains(local.Here(), name):
			return "it disables " + name + ", which is on this machine"
		case !disables(name) && startsEverywhere && local.OnlyElsewhere(name):
			return "it does not disable " + name + ", which is on another machine"
		}
	}
	for _, name := range slices.Sorted(maps.Keys(saved.Services)) {
		if _, inFile := project.Services[name]; !inFile {
			return "it has the service " + name + ", which has left the compose file"
		}
	}
	return cmp.Or(dependencyDefect(project.Services, saved.Services, disables), dependencyDefect(project.Jobs, saved.Jobs, disables),
		jobDefect(project, &saved, local))
}

// dependencyDefect finds a required dependency on a disabled service, with which compose cannot load the project. inFile
// and saved are the same section of the compose file and of the override.
func dependencyDefect(inFile, saved map[string]compose.ServiceConfig, disables func(service string) bool) string {
	for _, name := range slices.Sorted(maps.Keys(inFile)) {
		if disables(name) || len(inFile[name].Profiles) > 0 {
			continue
		}
		for _, on := range slices.Sorted(maps.Keys(inFile[name].DependsOn)) {
			if _, isOverridden := saved[name].DependsOn[on]; disables(on) && inFile[name].DependsOn[on].Required && !isOverridden {
				return "it disables " + on + ", on which " + name + " depends"
			}
		}
	}
	return ""
}

// jobDefect is the part of overrideDefect that concerns jobs.
func jobDefect(project, saved *compose.Project, local *compose.LocalServices) string {
	for _, name := range slices.Sorted(maps.Keys(saved.Jobs)) {
		if _, inFile := project.Jobs[name]; !inFile {
			return "it has the job " + name + ", which has left the compose file"
		}
	}
	// An override that disables no service may leave the selection to the profiles.
	disablesAny := slices.ContainsFunc(slices.Collect(maps.Values(saved.Services)), func(s compose.ServiceConfig) bool { return len(s.Profiles) > 0 })
	for _, name := range local.Unscheduled() {
		if disablesAny && saved.Jobs[name].Triggers.Manual == nil {
			return "it does not disable the schedule of " + name + ", which does not belong on this machine"
		}
	}
	return ""
}

// checkNetworks adds one warning about the networks that no longer match the compose file.
func (k *projectCheck) checkNetworks(ctx context.Context, project *compose.Project, plan *compose.Plan) error {
	changed, err := k.changedNetworks(ctx, project, plan)
	if err != nil || len(changed) == 0 {
		return err
	}
	text, err := configAsOwner(ctx, k.docker, k.own.Project, k.files, "--no-interpolate")
	if err != nil {
		return err
	}
	var written struct{ Networks map[string]any }
	if err := yaml.Unmarshal(text, &written); err != nil {
		return err
	}
	var names []string
	for _, n := range changed {
		if variableReference.MatchString(fmt.Sprint(written.Networks[n.Key])) {
			// The mismatch may be a false alarm: the variables may have had other values when the project started.
			// Report the check as incomplete.
			err = fmt.Errorf("network %s depends on variables; if you have changed it, type `%s up -d`", n.Key, k.files.Command)
			continue
		}
		names = append(names, n.Source)
	}
	if len(names) == 0 {
		return err
	}
	mismatch := "the network " + names[0] + " no longer matches"
	if len(names) > 1 {
		mismatch = "each of the networks " + strings.Join(names, ", ") + " no longer matches"
	}
	k.report(cause.DockerNetwork, names[0], "%s the compose file of project %s, and a plain `docker compose up` does not apply the change", mismatch, k.own.Project)
	return err
}

// changedNetworks returns the networks that no longer match the compose file. It checks only the networks that this
// machine's services use.
func (k *projectCheck) changedNetworks(ctx context.Context, project *compose.Project, plan *compose.Plan) (changed []compose.Network, err error) {
	inDocker, dockerErr := listNetworks(ctx, k.docker)
	inStellar, _, err := k.cl.Networks(ctx)
	if err = cmp.Or(dockerErr, err); err != nil {
		return nil, err
	}
	// The error from Select is ignored, because `up` already reports mistakes in the compose file.
	need, _ := plan.Select(plan.Services(k.own.Services, false))
	var managed []compose.Network
	for _, n := range need.Networks {
		have, exists := compose.NetworkNamed(inStellar, n.Name)
		declared := declaredSettings(project, n.Key)
		isUnconnectable := declared.Restriction() != "" || declared.UnknownOption() != "" && !exists
		switch {
		case n.External || inDocker[n.Source].id == "":
		case inDocker[n.Source].managedFor == "" && isUnconnectable:
			// `stellar compose up` deliberately keeps such a network out of the cluster, so do not report it as changed.
		case !exists && k.split:
			// The project spans several machines, but this network exists only in Docker, so the other machines cannot
			// reach it. A plain `docker compose` has created the network without Stellar.
			changed = append(changed, n)
		case have.Project != k.own.Project:
		case have.Internal != n.Internal:
			changed = append(changed, n)
		case inDocker[n.Source].managedFor != "":
			managed = append(managed, n)
		}
	}
	call, err := conversionFor(project, managed, inDocker)
	if err != nil || len(managed) == 0 {
		return changed, err
	}
	call.DryRun = true
	result, err := k.cl.ConvertDocker(ctx, call, func(api.DockerProgress) {})
	for _, n := range managed {
		differs := func(o api.DockerNetworkOutcome) bool {
			needsChange := o.Changed || o.Blocked != ""
			return o.Name == n.Source && needsChange
		}
		if slices.ContainsFunc(result.Networks, differs) {
			changed = append(changed, n)
		}
	}
	return changed, err
}
