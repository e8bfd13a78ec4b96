package engine

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
)

// ConvertDocker sends a conversion request to the agent. It shows the routine steps on the progress line, and prints
// the agent's other messages as warnings.
func (e *Env) ConvertDocker(ctx context.Context, cl *client.Client, call api.DockerConversion) (api.DockerConversionResult, error) {
	defer e.Progress.Set(e.Progress.Text())
	return cl.ConvertDocker(ctx, call, func(p api.DockerProgress) {
		if p.IsWarning {
			e.Warn("%s", p.Message)
		} else {
			e.Progress.Set("Changing Docker's networks: " + p.Message)
		}
	})
}
