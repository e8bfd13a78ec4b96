package main

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
)

// The Makefile sets these through the linker, from the file VERSION and from git.
var (
	version = "dev"
	commit  = ""
)

// buildInfo says what this binary was built from.
func buildInfo() api.VersionInfo {
	v := api.VersionInfo{Version: version, Commit: commit, GoVersion: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
	if info, ok := debug.ReadBuildInfo(); ok && v.Commit == "" {
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" {
				v.Commit = s.Value
			}
		}
	}
	return v
}

// versionCommand does not fail when no agent answers: the version of this binary was told.
func (a *app) versionCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "version", Short: "Show the versions of this binary and the running agent", Args: cobra.NoArgs}
	return a.attach(cmd, callTimeout, func(ctx context.Context, _ []string, stdout, _ io.Writer) error {
		out := struct {
			Client api.VersionInfo  `json:"client"`
			Agent  *api.VersionInfo `json:"agent"` // null: no agent answers
		}{Client: buildInfo()}
		agent := "no answer"
		if v, err := a.agentVersion(ctx); err == nil {
			out.Agent = &v
			agent = versionText(v)
		} else {
			agent += ": " + err.Error()
		}
		return printObject(a, stdout, "Version", out, out.Client.Version, []field{
			{"Client", versionText(out.Client)}, {"Agent", agent},
		})
	})
}

func (a *app) agentVersion(ctx context.Context) (api.VersionInfo, error) {
	cl, err := a.dial()
	if err != nil {
		return api.VersionInfo{}, err
	}
	defer cl.Close()
	return cl.Version(ctx)
}

func versionText(v api.VersionInfo) string {
	s := fmt.Sprintf("%s (%s, %s", v.Version, v.GoVersion, v.Platform)
	if v.Commit != "" {
		s += ", " + v.Commit[:min(len(v.Commit), 12)]
	}
	return s + ")"
}
