package apitest

import (
	"cmp"
	"context"
	"io"

	"stellar.io/stellar/api"
)

// A Backend has no data directory, no Docker, no host ports and no tunnels. Its lists of them are empty, and it refuses
// to create them. A test that needs other answers embeds the Backend, and replaces the method.

// outcome counts a call of method, and returns the error that Fail has set for it.
func (b *Backend) outcome(method string) error {
	unlock, err := b.begin(method)
	unlock()
	return err
}

// refuse is outcome for a method that cannot succeed, because the Backend lacks something.
func (b *Backend) refuse(method, lacks string) error {
	return cmp.Or[error](b.outcome(method), api.Errorf(api.CodeConflict, "the agent in memory has no %s", lacks))
}

// SaveBackup implements server.Backups, and refuses.
func (b *Backend) SaveBackup(context.Context, io.Writer) error {
	return b.refuse("SaveBackup", "data directory")
}

// RestoreBackup implements server.Backups, and refuses.
func (b *Backend) RestoreBackup(context.Context, io.Reader, api.RestoreSpec) (api.RestoredServer, error) {
	return api.RestoredServer{}, b.refuse("RestoreBackup", "data directory")
}

// ResetRemoved implements server.Backups, and never resets the node.
func (b *Backend) ResetRemoved(context.Context) (bool, error) {
	return false, b.outcome("ResetRemoved")
}

// ResetNode implements server.Backups, and refuses.
func (b *Backend) ResetNode(context.Context) error { return b.refuse("ResetNode", "data directory") }

// ConvertDocker implements server.DockerConverter, and refuses.
func (b *Backend) ConvertDocker(context.Context, api.DockerConversion, func(api.DockerProgress)) (api.DockerConversionResult, error) {
	return api.DockerConversionResult{}, b.refuse("ConvertDocker", "Docker")
}

// ConnectDocker implements server.DockerConnector, and refuses.
func (b *Backend) ConnectDocker(context.Context, api.DockerConnection) (api.DockerConnectionResult, error) {
	return api.DockerConnectionResult{}, b.refuse("ConnectDocker", "Docker")
}

// DisconnectDocker implements server.DockerConnector, and finds nothing to disconnect.
func (b *Backend) DisconnectDocker(context.Context, api.DockerDisconnection) (api.DockerConnectionResult, error) {
	return api.DockerConnectionResult{}, b.outcome("DisconnectDocker")
}

// ListDocker implements server.DockerConnector, and lists nothing.
func (b *Backend) ListDocker(context.Context, string) ([]api.DockerNetwork, error) {
	return nil, b.outcome("ListDocker")
}

// AddPortForward implements server.Ports, and refuses.
func (b *Backend) AddPortForward(context.Context, api.PortForwardSpec) (api.PortForward, error) {
	return api.PortForward{}, b.refuse("AddPortForward", "ports to forward")
}

// PortForwards implements server.Ports, and lists nothing.
func (b *Backend) PortForwards(context.Context, api.PortForwardQuery) ([]api.PortForward, error) {
	return nil, b.outcome("PortForwards")
}

// RemovePortForward implements server.Ports, and refuses.
func (b *Backend) RemovePortForward(context.Context, string, string) (api.PortForward, error) {
	return api.PortForward{}, b.refuse("RemovePortForward", "forwarded ports")
}

// PublicPorts implements server.PublicPorts, and lists nothing.
func (b *Backend) PublicPorts(context.Context) (api.PublicView, error) {
	return api.PublicView{}, b.outcome("PublicPorts")
}

// PreviewPortForward implements server.PublicPorts, and lists nothing.
func (b *Backend) PreviewPortForward(context.Context, api.PortForward) (api.PublicView, error) {
	return api.PublicView{}, b.outcome("PreviewPortForward")
}

// CheckPorts implements server.HostChecker, and finds no closed port.
func (b *Backend) CheckPorts(context.Context) ([]api.CheckFinding, error) {
	return nil, b.outcome("CheckPorts")
}

// ProbeTunnels implements server.TunnelProber, and reports no tunnels.
func (b *Backend) ProbeTunnels(context.Context, bool) (api.TunnelReport, error) {
	return api.TunnelReport{}, b.outcome("ProbeTunnels")
}
