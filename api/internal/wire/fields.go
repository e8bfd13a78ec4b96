package wire

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"stellar.io/stellar/api"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
	"stellar.io/stellar/ipam"
)

// The functions of this file convert the single fields whose directives in wire.go name them.

// autoNetwork stands for api.ClusterSpec.AutoNetwork in the request's field network.
const autoNetwork = "auto"

func networkOrAuto(s api.ClusterSpec) string {
	if s.AutoNetwork && !s.Network.IsValid() {
		return autoNetwork
	}
	return encodePrefix(s.Network)
}

func isAuto(network string) bool { return network == autoNetwork }

func formatLevel() int32 { return ipam.Level }

func not(b bool) bool { return !b }

// emptyIfNil is for the lists of strings that the commands' JSON shows as [] when they are empty.
func emptyIfNil(list []string) []string { return append([]string{}, list...) }

// optionalAge encodes the time since an event. A negative age means that the event never happened.
func optionalAge(age time.Duration) *durationpb.Duration {
	if age < 0 {
		return nil
	}
	return durationpb.New(age)
}

func ageOrNever(m *durationpb.Duration) time.Duration {
	if m == nil {
		return -1
	}
	return m.AsDuration()
}

func optionalRef(r api.EndpointRef) *stellarv1.EndpointRef {
	if r == (api.EndpointRef{}) {
		return nil
	}
	return FromRef(r)
}

func optionalExternalService(m *stellarv1.ExternalService) *api.ExternalService {
	if m == nil {
		return nil
	}
	return new(ToExternalService(m))
}

func addedAttachment(m *stellarv1.AttachmentsAddRequest) api.Attachment {
	return ToAttachment(m.GetAttachment(), m.GetIpamOnly())
}

func checkedAttachment(m *stellarv1.AttachmentsCheckRequest) api.Attachment {
	return ToAttachment(m.GetAttachment(), m.GetIpamOnly())
}

// fromComposeInstances and fromLabelledInstances divide a list's items between the response's two fields.
func fromComposeInstances(items []api.ServiceInstance) []*stellarv1.ServiceInstance {
	return fromServiceInstances(slices.DeleteFunc(slices.Clone(items), func(s api.ServiceInstance) bool { return s.Project == "" }))
}

func fromLabelledInstances(items []api.ServiceInstance) []*stellarv1.ServiceInstance {
	return fromServiceInstances(slices.DeleteFunc(slices.Clone(items), func(s api.ServiceInstance) bool { return s.Project != "" }))
}

// toAllInstances joins the two fields again. Labelled containers have no project, and so come first.
func toAllInstances(m *stellarv1.ServicesListResponse) []api.ServiceInstance {
	return toServiceInstances(slices.Concat(m.GetLabelled(), m.GetItems()))
}
