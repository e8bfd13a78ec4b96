// Package wire converts the values of package api to the messages of stellar/v1 and back.
//
// The function FromX encodes an X, and ToX decodes it. goverter generates their bodies in wire.gen.go from the
// declarations in this file, and fails if either side has a field that the other lacks. Fields match by name, in any
// case. A nested type needs a declaration only if one of its fields needs a directive.
package wire

import (
	"stellar.io/stellar/api"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
	"stellar.io/stellar/ipam"
)

// The conversions are grouped by the API's services.
//
//goverter:variables
//goverter:matchIgnoreCase
//goverter:ignoreUnexported
//goverter:enum no
//goverter:useUnderlyingTypeMethods
//goverter:useZeroValueOnPointerInconsistency
//goverter:useEmptyOnNil:slice
//goverter:extend encode.* decode.* validText validTexts
var (
	FromStatus func(api.StatusReport) *stellarv1.StatusResponse
	ToStatus   func(*stellarv1.StatusResponse) api.StatusReport
	//goverter:map Level | formatLevel
	FromVersion    func(api.VersionInfo) *stellarv1.VersionResponse
	ToVersion      func(*stellarv1.VersionResponse) api.VersionInfo
	FromEvent      func(api.Event) *stellarv1.EventsResponse
	ToEvent        func(*stellarv1.EventsResponse) api.Event
	FromEventQuery func(api.EventQuery) *stellarv1.EventsRequest
	ToEventQuery   func(*stellarv1.EventsRequest) api.EventQuery
	//goverter:map . Network | networkOrAuto
	FromClusterSpec func(api.ClusterSpec) *stellarv1.ClusterInitRequest
	//goverter:map Network AutoNetwork | isAuto
	ToClusterSpec func(*stellarv1.ClusterInitRequest) api.ClusterSpec
	//goverter:map Changed Unchanged | not
	FromCluster func(api.Cluster) *stellarv1.ClusterInitResponse
	//goverter:map Unchanged Changed | not
	ToCluster func(*stellarv1.ClusterInitResponse) api.Cluster

	FromJoinSpec func(api.JoinSpec) *stellarv1.ClusterJoinRequest
	ToJoinSpec   func(*stellarv1.ClusterJoinRequest) api.JoinSpec
	//goverter:map Changed Unchanged | not
	FromJoined func(api.Joined) *stellarv1.ClusterJoinResponse
	//goverter:map Unchanged Changed | not
	ToJoined    func(*stellarv1.ClusterJoinResponse) api.Joined
	FromRemoval func(api.Removal) *stellarv1.Removal
	ToRemoval   func(*stellarv1.Removal) api.Removal
	//goverter:map TTL Ttl | google.golang.org/protobuf/types/known/durationpb:New
	FromTokenSpec func(api.TokenSpec) *stellarv1.ClusterCreateTokenRequest
	ToTokenSpec   func(*stellarv1.ClusterCreateTokenRequest) api.TokenSpec
	FromToken     func(api.Token) *stellarv1.Token
	ToToken       func(*stellarv1.Token) api.Token
	FromNewToken  func(api.NewToken) *stellarv1.ClusterCreateTokenResponse
	ToNewToken    func(*stellarv1.ClusterCreateTokenResponse) api.NewToken
	FromSetting   func(api.Setting) *stellarv1.Setting
	ToSetting     func(*stellarv1.Setting) api.Setting

	FromNode        func(api.Node) *stellarv1.Node
	ToNode          func(*stellarv1.Node) api.Node
	FromNodeRemoval func(api.NodeRemoval) *stellarv1.NodesRemoveRequest
	ToNodeRemoval   func(*stellarv1.NodesRemoveRequest) api.NodeRemoval
	FromSilent      func(api.SilentNode) *stellarv1.SilentNode
	ToSilent        func(*stellarv1.SilentNode) api.SilentNode

	FromRoute        func(api.Route) *stellarv1.Route
	ToRoute          func(*stellarv1.Route) api.Route
	FromRouteChange  func(api.RouteChange) *stellarv1.RouteChange
	ToRouteChange    func(*stellarv1.RouteChange) api.RouteChange
	FromTunnelReport func(api.TunnelReport) *stellarv1.RoutesProbeTunnelsResponse
	ToTunnelReport   func(*stellarv1.RoutesProbeTunnelsResponse) api.TunnelReport

	FromRef      func(api.EndpointRef) *stellarv1.EndpointRef
	ToRef        func(*stellarv1.EndpointRef) api.EndpointRef
	FromEndpoint func(api.Endpoint) *stellarv1.Endpoint
	ToEndpoint   func(*stellarv1.Endpoint) api.Endpoint
	FromDetail   func(api.EndpointDetail) *stellarv1.EndpointDetail
	ToDetail     func(*stellarv1.EndpointDetail) api.EndpointDetail
	//goverter:map Duration | google.golang.org/protobuf/types/known/durationpb:New
	fromPhase         func(api.Phase) *stellarv1.Phase
	FromRepair        func(api.Repair) *stellarv1.EndpointsRepairResponse
	ToRepair          func(*stellarv1.EndpointsRepairResponse) api.Repair
	FromAttachRequest func(api.AttachRequest) *stellarv1.EndpointsAttachRequest
	ToAttachRequest   func(*stellarv1.EndpointsAttachRequest) api.AttachRequest

	FromAttachment func(api.Attachment) *stellarv1.Attachment
	//goverter:ignore IPAMOnly
	toAttachment func(*stellarv1.Attachment) api.Attachment
	//goverter:map Attachment.IPAMOnly IpamOnly
	FromAttachmentSpec func(api.AttachmentSpec) *stellarv1.AttachmentsAddRequest
	//goverter:map . Attachment | addedAttachment
	ToAttachmentSpec     func(*stellarv1.AttachmentsAddRequest) api.AttachmentSpec
	FromAttachmentResult func(api.AttachmentResult) *stellarv1.AttachmentsAddResponse
	ToAttachmentResult   func(*stellarv1.AttachmentsAddResponse) api.AttachmentResult
	//goverter:map Attachment.IPAMOnly IpamOnly
	FromAttachmentCheck func(api.AttachmentCheck) *stellarv1.AttachmentsCheckRequest
	//goverter:map . Attachment | checkedAttachment
	ToAttachmentCheck func(*stellarv1.AttachmentsCheckRequest) api.AttachmentCheck
	FromAsked         func(api.Asked) *stellarv1.AttachmentsAskedResponse
	ToAsked           func(*stellarv1.AttachmentsAskedResponse) api.Asked
	FromAwaited       func(api.Awaited) *stellarv1.AttachmentsAwaitResponse
	ToAwaited         func(*stellarv1.AttachmentsAwaitResponse) api.Awaited

	FromSubnet  func(api.Subnet) *stellarv1.Subnet
	ToSubnet    func(*stellarv1.Subnet) api.Subnet
	FromOwner   func(*api.Owner) *stellarv1.Owner
	ToOwner     func(*stellarv1.Owner) *api.Owner
	FromAddress func(api.Address) *stellarv1.Address
	ToAddress   func(*stellarv1.Address) api.Address
	FromReport  func(api.IpamReport) *stellarv1.IpamCheckResponse
	ToReport    func(*stellarv1.IpamCheckResponse) api.IpamReport

	//goverter:map LastContact | optionalAge
	FromPeer func(api.RaftPeer) *stellarv1.RaftPeer
	//goverter:map LastContact | ageOrNever
	ToPeer func(*stellarv1.RaftPeer) api.RaftPeer
	//goverter:map LastContact | optionalAge
	FromRaftStats func(api.RaftStats) *stellarv1.RaftStatsResponse
	//goverter:map LastContact | ageOrNever
	ToRaftStats func(*stellarv1.RaftStatsResponse) api.RaftStats
	//goverter:map LastBeat | optionalAge
	fromFollowing func(*api.RaftFollowing) *stellarv1.RaftFollowing
	//goverter:map LastBeat | ageOrNever
	toFollowing        func(*stellarv1.RaftFollowing) *api.RaftFollowing
	FromRaftHash       func(api.RaftHash) *stellarv1.RaftHashResponse
	ToRaftHash         func(*stellarv1.RaftHashResponse) api.RaftHash
	FromSnapshot       func(api.SnapshotInfo) *stellarv1.Snapshot
	ToSnapshot         func(*stellarv1.Snapshot) api.SnapshotInfo
	FromRestoreOptions func(api.RestoreOptions) *stellarv1.RestoreOptions
	ToRestoreOptions   func(*stellarv1.RestoreOptions) api.RestoreOptions
	//goverter:autoMap Restored
	//goverter:map RestoreOptions Options
	FromRestored func(api.RestoreReport) *stellarv1.RaftSnapshotRestoreResponse
	//goverter:map . Restored | toRestoredState
	//goverter:map Options RestoreOptions
	ToRestored         func(*stellarv1.RaftSnapshotRestoreResponse) api.RestoreReport
	toRestoredState    func(*stellarv1.RaftSnapshotRestoreResponse) api.Restored
	FromRestoredServer func(api.RestoredServer) *stellarv1.BackupsRestoreResponse
	ToRestoredServer   func(*stellarv1.BackupsRestoreResponse) api.RestoredServer

	FromClientSpec   func(api.ClientSpec) *stellarv1.ClientsAddRequest
	ToClientSpec     func(*stellarv1.ClientsAddRequest) api.ClientSpec
	FromClient       func(api.Client) *stellarv1.Client
	ToClient         func(*stellarv1.Client) api.Client
	FromClientAccess func(api.ClientAccess) *stellarv1.ClientsAddResponse
	ToClientAccess   func(*stellarv1.ClientsAddResponse) api.ClientAccess

	FromNetworkSpec func(api.NetworkSpec) *stellarv1.NetworksCreateRequest
	ToNetworkSpec   func(*stellarv1.NetworksCreateRequest) api.NetworkSpec
	FromNetwork     func(api.Network) *stellarv1.Network
	//goverter:map Namespaces | emptyIfNil
	ToNetwork         func(*stellarv1.Network) api.Network
	FromNetworkGrant  func(api.NetworkGrant) *stellarv1.NetworkGrant
	ToNetworkGrant    func(*stellarv1.NetworkGrant) api.NetworkGrant
	FromNetworkDetail func(api.NetworkDetail) *stellarv1.NetworksInspectResponse
	ToNetworkDetail   func(*stellarv1.NetworksInspectResponse) api.NetworkDetail
	FromNetworkChange func(api.NetworkChange) *stellarv1.NetworksSetRequest
	ToNetworkChange   func(*stellarv1.NetworksSetRequest) api.NetworkChange

	FromProjectSpec     func(api.ProjectSpec) *stellarv1.NetworksUpProjectRequest
	ToProjectSpec       func(*stellarv1.NetworksUpProjectRequest) api.ProjectSpec
	FromProjectUp       func(api.ProjectUp) *stellarv1.NetworksUpProjectResponse
	ToProjectUp         func(*stellarv1.NetworksUpProjectResponse) api.ProjectUp
	FromProjectDown     func(api.ProjectDown) *stellarv1.NetworksDownProjectResponse
	ToProjectDown       func(*stellarv1.NetworksDownProjectResponse) api.ProjectDown
	FromPlacement       func(api.Placement) *stellarv1.Placement
	ToPlacement         func(*stellarv1.Placement) api.Placement
	FromPlacementChange func(api.PlacementChange) *stellarv1.NetworksChangePlacementRequest
	ToPlacementChange   func(*stellarv1.NetworksChangePlacementRequest) api.PlacementChange

	FromDockerNetwork    func(api.DockerNetwork) *stellarv1.DockerNetwork
	ToDockerNetwork      func(*stellarv1.DockerNetwork) api.DockerNetwork
	FromDockerConversion func(api.DockerConversion) *stellarv1.DockerConvertRequest
	ToDockerConversion   func(*stellarv1.DockerConvertRequest) api.DockerConversion
	//goverter:ignore Progress Warning
	FromDockerConversionResult func(api.DockerConversionResult) *stellarv1.DockerConvertResponse
	ToDockerConversionResult   func(*stellarv1.DockerConvertResponse) api.DockerConversionResult
	FromDockerConnection       func(api.DockerConnection) *stellarv1.DockerConnectRequest
	ToDockerConnection         func(*stellarv1.DockerConnectRequest) api.DockerConnection
	FromDockerDisconnection    func(api.DockerDisconnection) *stellarv1.DockerDisconnectRequest
	ToDockerDisconnection      func(*stellarv1.DockerDisconnectRequest) api.DockerDisconnection
	FromDockerConnectionResult func(api.DockerConnectionResult) *stellarv1.DockerConnectResponse
	ToDockerConnectionResult   func(*stellarv1.DockerConnectResponse) api.DockerConnectionResult
	//goverter:map DockerNetwork Network
	fromConnectionOutcome func(api.DockerConnectionOutcome) *stellarv1.DockerConnectionOutcome
	//goverter:map Network DockerNetwork
	toConnectionOutcome func(*stellarv1.DockerConnectionOutcome) api.DockerConnectionOutcome

	//goverter:map PublishedPort Port
	FromPortForward func(api.PortForward) *stellarv1.PortForward
	//goverter:map Port PublishedPort
	ToPortForward        func(*stellarv1.PortForward) api.PortForward
	fromPortTarget       func(*ipam.NameOwner) *stellarv1.PortTarget
	FromPortForwardSpec  func(api.PortForwardSpec) *stellarv1.PortsAddRequest
	ToPortForwardSpec    func(*stellarv1.PortsAddRequest) api.PortForwardSpec
	FromPortForwardQuery func(api.PortForwardQuery) *stellarv1.PortsListRequest
	ToPortForwardQuery   func(*stellarv1.PortsListRequest) api.PortForwardQuery
	//goverter:map Items Ports
	FromPublicView func(api.PublicView) *stellarv1.PublicView
	//goverter:map Ports Items
	ToPublicView func(*stellarv1.PublicView) api.PublicView
	//goverter:map PublishedPort Port
	fromPublicPort func(api.PublicPort) *stellarv1.PublicPort
	//goverter:map Port PublishedPort
	toPublicPort func(*stellarv1.PublicPort) api.PublicPort
	//goverter:map Middlewares | emptyIfNil
	toProxyRoute func(*stellarv1.ProxyRoute) api.ProxyRoute

	//goverter:map Items | fromComposeInstances
	//goverter:map Items Labelled | fromLabelledInstances
	FromServiceList func(api.ServiceList) *stellarv1.ServicesListResponse
	//goverter:map . Items | toAllInstances
	ToServiceList        func(*stellarv1.ServicesListResponse) api.ServiceList
	fromServiceInstances func([]api.ServiceInstance) []*stellarv1.ServiceInstance
	toServiceInstances   func([]*stellarv1.ServiceInstance) []api.ServiceInstance
	//goverter:map Networks | emptyIfNil
	//goverter:map ExposedPorts | emptyIfNil
	toServiceInstance func(*stellarv1.ServiceInstance) api.ServiceInstance
	//goverter:map Networks | emptyIfNil
	//goverter:map PlainNetworks | emptyIfNil
	toContainerNetworks func(*stellarv1.ContainerNetworks) api.ContainerNetworks
	FromExternalService func(api.ExternalService) *stellarv1.ExternalService
	//goverter:map Ports | emptyIfNil
	ToExternalService       func(*stellarv1.ExternalService) api.ExternalService
	FromExternalServiceSpec func(api.ExternalServiceSpec) *stellarv1.ServicesAddExternalRequest
	ToExternalServiceSpec   func(*stellarv1.ServicesAddExternalRequest) api.ExternalServiceSpec
	//goverter:map ExternalService Service
	FromExternalServiceChange func(api.ExternalServiceChange) *stellarv1.ServicesAddExternalResponse
	//goverter:map Service ExternalService
	//goverter:map Replaced | optionalExternalService
	ToExternalServiceChange func(*stellarv1.ServicesAddExternalResponse) api.ExternalServiceChange

	//goverter:map Items Findings
	FromCheck func(api.CheckReport) *stellarv1.CheckResponse
	//goverter:map Findings Items
	ToCheck    func(*stellarv1.CheckResponse) api.CheckReport
	fromCaveat func(*api.Caveat) *stellarv1.Caveat

	FromTraceSpec func(api.TraceSpec) *stellarv1.TracePathRequest
	ToTraceSpec   func(*stellarv1.TracePathRequest) api.TraceSpec
	FromTrace     func(api.Trace) *stellarv1.TracePathResponse
	ToTrace       func(*stellarv1.TracePathResponse) api.Trace
	//goverter:map RTT RttMs
	fromTraceProbe func(*api.TraceProbe) *stellarv1.TraceProbe
	//goverter:map RttMs RTT
	toTraceProbe      func(*stellarv1.TraceProbe) *api.TraceProbe
	FromTraceSideSpec func(api.TraceSideSpec) *stellarv1.TraceSideRequest
	//goverter:ignore Probe
	ToTraceSideSpec func(*stellarv1.TraceSideRequest) api.TraceSideSpec
	FromTraceSide   func(api.TraceSide) *stellarv1.TraceSideResponse
	ToTraceSide     func(*stellarv1.TraceSideResponse) api.TraceSide

	FromPingRequest         func(api.PingRequest) *stellarv1.ConnectivityPingRequest
	ToPingRequest           func(*stellarv1.ConnectivityPingRequest) api.PingRequest
	FromPingMessage         func(api.PingMessage) *stellarv1.ConnectivityPingResponse
	ToPingMessage           func(*stellarv1.ConnectivityPingResponse) api.PingMessage
	FromConnectivityTest    func(api.ConnectivityTest) *stellarv1.ConnectivityTestRequest
	ToConnectivityTest      func(*stellarv1.ConnectivityTestRequest) api.ConnectivityTest
	FromConnectivityMessage func(api.ConnectivityMessage) *stellarv1.ConnectivityTestResponse
	ToConnectivityMessage   func(*stellarv1.ConnectivityTestResponse) api.ConnectivityMessage
	//goverter:map ID Loan
	FromConnectivityLoan func(api.ConnectivityLoan) *stellarv1.ConnectivityLendResponse
	//goverter:map Loan ID
	ToConnectivityLoan func(*stellarv1.ConnectivityLendResponse) api.ConnectivityLoan
	//goverter:map From | optionalRef
	FromConnectivityProbe  func(api.ConnectivityProbe) *stellarv1.ConnectivityProbe
	ToConnectivityProbe    func(*stellarv1.ConnectivityProbe) api.ConnectivityProbe
	FromConnectivityProbed func(api.ConnectivityProbed) *stellarv1.ConnectivityProbeResponse
	ToConnectivityProbed   func(*stellarv1.ConnectivityProbeResponse) api.ConnectivityProbed
)

// ToAttachment decodes an attachment. A request carries ipamOnly beside the attachment's message.
func ToAttachment(m *stellarv1.Attachment, ipamOnly bool) api.Attachment {
	a := toAttachment(m)
	a.IPAMOnly = ipamOnly
	return a
}

// Each converts a list.
func Each[A, B any](in []A, f func(A) B) []B {
	out := make([]B, len(in))
	for i, v := range in {
		out[i] = f(v)
	}
	return out
}
