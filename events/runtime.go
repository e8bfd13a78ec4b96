package events

import (
	containersapi "github.com/containerd/containerd/api/services/containers/v1"
	runcoptions "github.com/containerd/containerd/api/types/runc/options"
)

// runtimeBinary returns the program that the record tells runc's shim to run, or "" if the record names none.
func runtimeBinary(r *containersapi.Container) string {
	var options runcoptions.Options
	if r.GetRuntime().GetOptions().UnmarshalTo(&options) != nil {
		return "" // The record has no options, or the options of another shim.
	}
	return options.GetBinaryName()
}
