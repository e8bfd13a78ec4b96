package engine

import (
	"context"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
)

// stepVerbs are the first words of the agent's messages about the routine steps of a conversion, such as "stop db".
var stepVerbs = []string{"stop", "remove", "create", "connect", "disconnect", "wait", "start", "pause"}

// ConvertDocker sends a conversion request to the agent. It shows the routine steps on the progress line, and prints
// the agent's other messages as warnings.
func (e *Env) ConvertDocker(ctx context.Context, cl *client.Client, call api.DockerConversion) (api.DockerConversionResult, error) {
	defer e.Progress.Set(e.Progress.Text())
	return cl.ConvertDocker(ctx, call, func(message string) {
		if verb, _, _ := strings.Cut(message, " "); slices.Contains(stepVerbs, verb) {
			e.Progress.Set("Changing Docker's networks: " + message)
		} else {
			e.Warn("%s", message)
		}
	})
}
