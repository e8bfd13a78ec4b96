package trace

import (
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/service/inventory"
)

// WhatService is the value of api.TraceHop.What for a hop that shows a compose service's state. The service is either
// the trace's source or its destination.
const WhatService = "service"

// Unavailable builds the trace when the source or destination is a compose service without a usable container. Each
// service becomes one hop. The first broken hop is reported as the cause. Unavailable has no side effects.
func Unavailable(from, to api.TraceEnd, services ...api.ServiceInstance) api.Trace {
	t := api.Trace{From: from, To: to}
	for _, s := range services {
		t = withHop(t, serviceHop(s))
	}
	return t
}

// WithServices extends a trace with service problems, such as a failed health check. from and to are the compose
// services at the two ends, and either may be nil. Each service that has a problem adds one hop.
//
// For a service without a usable container, use Unavailable instead. WithServices has no side effects.
func WithServices(t api.Trace, from, to *api.ServiceInstance) api.Trace {
	for _, s := range []*api.ServiceInstance{to, from} {
		if s == nil || s.Problem == nil {
			continue
		}
		h := serviceHop(*s)
		// Downgrade the problem to a warning in two cases:
		//   - The trace has already found a cause. A failed health check may be just a symptom of a broken network path.
		//   - The problem is at the source. An unhealthy source can still send packets.
		if t.Cause != nil || s == from {
			h.State = api.TraceWarn
		}
		t = withHop(t, h)
	}
	return t
}

// PortToUnavailable builds the trace of a forwarded port when the service behind the port has no usable container.
// PortToUnavailable has no side effects.
func PortToUnavailable(t api.Trace, f api.PortForward, s api.ServiceInstance) api.Trace {
	t.Hops, t.To = nil, ServiceEnd(s)
	t = withHop(t, fine("%s", describeForward(f)).hop(f.Node, WhatPort, f.Listen()))
	return withHop(t, serviceHop(s))
}

// ServiceEnd describes a service's container as the source or destination of a trace. It leaves the address unset.
func ServiceEnd(s api.ServiceInstance) api.TraceEnd {
	return api.TraceEnd{Kind: api.TraceContainer, Node: s.Node, Namespace: s.Namespace, Container: s.Container}
}

// serviceHop returns the hop for a service that has a problem, does not run, or has no address.
func serviceHop(s api.ServiceInstance) api.TraceHop {
	f := inventory.WhyUnavailable(s)
	v := broken(f.Code, f.Mend, "%s", f.Message)
	if s.State == api.ServiceUnknown && s.Problem == nil && s.Copy != api.CopyStray {
		v = unknown("%s", f.Message)
	}
	return v.hop(s.Node, WhatService, s.Project+"/"+s.Service)
}
