package docker

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// Compose stores the paths of the project's files in these container labels.
const (
	workingDirLabel  = "com.docker.compose.project.working_dir"
	configFilesLabel = "com.docker.compose.project.config_files"
	envFilesLabel    = "com.docker.compose.project.environment_file"
)

// container is a container in the output of `docker inspect`.
type container dockerstate.Inspected

func (c container) name() string { return strings.TrimPrefix(c.Name, "/") }

func (c container) service() string { return c.Config.Labels["com.docker.compose.service"] }

// projectContainers inspects the containers of a project's services, running or not. If project is "", it inspects all
// projects.
func projectContainers(ctx context.Context, docker, project string) ([]container, error) {
	ps := []string{"ps", "--all", "--quiet", "--filter", compose.ProjectFilter(project), "--filter", "label=com.docker.compose.oneoff=False"}
	out, err := engine.Client{docker}.Output(ctx, ps...)
	if err != nil {
		return nil, err
	}
	list, err := inspectContainers(ctx, docker, strings.Fields(string(out)))
	return slices.DeleteFunc(list, func(c container) bool { return dockerstate.IsOneOff(c.Config.Labels) }), err
}

// inspectContainers inspects containers by their IDs or names.
func inspectContainers(ctx context.Context, docker string, ids []string) (list []container, err error) {
	if len(ids) == 0 {
		return nil, nil
	}
	// If a container has been removed meanwhile, Docker fails and still prints the others.
	out, err := engine.Client{docker}.Output(ctx, append([]string{"container", "inspect"}, ids...)...)
	parseErr := json.Unmarshal(out, &list)
	if err == nil || len(list) > 0 {
		err = parseErr
	}
	return list, err
}
