package docker

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"stellar.io/stellar/internal/engine/compose"
)

// This file makes Docker Compose run the entries of `jobs` in a split project. compose/job.go decides where they run.

// addJobNetworks adds the networks that only jobs use, which the output of `compose config` omits as of Compose 5.8.
// project is the output for the arguments `config`.
func (c *Compose) addJobNetworks(ctx context.Context, project *compose.Project, config []string) error {
	var missing []string
	for _, job := range project.Jobs {
		for key := range job.Networks {
			if _, listed := project.Networks[key]; !listed {
				missing = append(missing, key)
			}
		}
	}
	if len(missing) == 0 {
		return nil
	}
	complete, err := c.readConfig(ctx, append([]string{"--all-resources"}, config...))
	if err != nil {
		return err
	}
	maps.DeleteFunc(complete.Networks, func(key string, _ compose.NetworkConfig) bool {
		_, listed := project.Networks[key]
		return !listed && !slices.Contains(missing, key)
	})
	project.Networks = complete.Networks
	return nil
}

// loadDisabledJob replaces c.project with the project of all profiles if the command runs a job whose profile is
// disabled. `compose run` enables that profile, but `compose config` accepts no job's name.
func (c *Compose) loadDisabledJob(ctx context.Context) {
	run := c.line.OneOff()
	if run == nil {
		return
	}
	_, isService := c.project.Services[run.Service]
	_, isEnabledJob := c.project.Jobs[run.Service]
	if isService || isEnabledJob || c.readWhole(ctx) != nil { // Compose reports an unknown name.
		return
	}
	if _, isJob := c.whole.Jobs[run.Service]; isJob {
		c.project, c.loadedBy = c.whole, allProfiles
	}
}

// neededByJob returns the job that the command runs, with its direct and indirect dependencies. It returns nil unless the
// command is `run JOB`.
func (c *Compose) neededByJob() []string {
	if run := c.line.OneOff(); run != nil && c.plan.IsJob(run.Service) {
		return c.plan.Services([]string{run.Service}, true)
	}
	return nil
}

// needsJobLabel reports whether only a label can tell the agent that a job's container is not a service's. When a job
// depends on another job, compose runs that dependency exactly like a service.
//
// dockerd refuses to register a scheduled job again with other labels, so such a job gets the label only for `run`.
func needsJobLabel(p *compose.Project, job *compose.Service, run *compose.OneOff) bool {
	if job.IsScheduled() && run == nil {
		return false
	}
	for _, other := range p.Jobs {
		if _, depends := other.DependsOn[job.Name]; depends {
			return true
		}
	}
	return false
}

// resourcesOverride returns an override that keeps the networks, volumes and other resources of the given jobs in the
// project. Compose 5.8 drops each resource that no enabled service uses, such as a network whose services are all on
// other machines. So each job gets a placeholder service, which `compose run JOB` does not start.
func resourcesOverride(p *compose.Project, jobs []string) ([]byte, error) {
	b := bytes.NewBufferString("services:\n")
	for _, name := range jobs {
		placeholder := map[string]any{"image": "scratch"}
		for _, key := range []string{"configs", "models", "networks", "secrets", "volumes"} {
			if value, isSet := p.Jobs[name].Keys[key]; isSet {
				placeholder[key] = value
			}
		}
		if len(p.Jobs[name].Networks) == 0 {
			placeholder["network_mode"] = "none"
		}
		text, err := json.Marshal(placeholder) // `compose config` has already escaped each "$".
		if err != nil {
			return nil, fmt.Errorf("job %s: %w", name, err)
		}
		fmt.Fprintf(b, "  %s: %s\n", compose.Key("stellar-job-"+name), text)
	}
	return b.Bytes(), nil
}

// keepJobResources adds resourcesOverride to the compose files if the command is `run JOB`.
func (c *Compose) keepJobResources() error {
	jobs := slices.DeleteFunc(c.neededByJob(), func(name string) bool { return !c.plan.IsJob(name) })
	if len(jobs) == 0 {
		return nil
	}
	text, err := resourcesOverride(c.project, jobs)
	if err != nil {
		return err
	}
	return c.addOverride(text)
}
