package portadmin

import (
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/service"
)

// GainedByContainers returns no port, because a new container never changes the target of a port.
func GainedByContainers(*service.Parts, []api.PlannedContainer) []api.PortForward { return nil }
