package docker

import (
	"cmp"
	"context"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/linux/procfs"
)

// envFiles returns the files from which compose may read variables. They need not exist.
func (c *Compose) envFiles() []string {
	if len(c.line.EnvFiles) > 0 {
		return c.line.EnvFiles
	}
	dir := cmp.Or(c.line.Value("project-directory"), filepath.Dir(c.overridePath()))
	return append(strings.Split(c.env.Getenv("COMPOSE_ENV_FILES"), ","), ".env", filepath.Join(dir, ".env"))
}

var variableReference = regexp.MustCompile(`\$\{?([A-Za-z_]\w*)`)

// variables lists the environment variables that may affect the project. It collects every variable mentioned in the
// project's files. HOME (for "~"), PWD and USER are always included.
func (c *Compose) variables(ctx context.Context) []string {
	// This output also covers files loaded with `include`. The error is ignored, because some versions of compose fail
	// on --no-interpolate for some projects.
	text, _ := c.docker(ctx, c.line.With("config", "--no-interpolate")...)
	for _, file := range slices.Concat(c.line.Files, c.found, c.envFiles()) {
		content, _ := input.Bytes(file, compose.MaxFile) // An unreadable file mentions no variable.
		text += "\n" + string(content)
	}
	names := []string{"HOME"}
	for _, match := range variableReference.FindAllStringSubmatch(text+" $PWD $USER", -1) {
		if !slices.Contains(names, match[1]) {
			names = append(names, match[1])
		}
	}
	return names
}

// inEnvFile reports whether an env file of the project assigns the variable.
func (c *Compose) inEnvFile(variable string) bool {
	assignment := regexp.MustCompile(`(?m)^\x{FEFF}?\s*(export\s+)?` + variable + `\s*[=:]`)
	return slices.ContainsFunc(c.envFiles(), func(file string) bool {
		text, _ := input.Bytes(file, compose.MaxFile) // A missing file assigns nothing.
		return assignment.Match(text)
	})
}

// wasDropped reports whether a program such as sudo removed the environment variable. It looks for the variable in the
// ancestors of this process. Call wasDropped only for a variable that is empty in this process.
func wasDropped(variable string) bool {
	assigns := func(entry string) bool { return strings.HasPrefix(entry, variable+"=") }
	for ancestor := range procfs.Ancestors() {
		if slices.ContainsFunc(ancestor.Environment(), assigns) {
			return true
		}
	}
	return false
}
