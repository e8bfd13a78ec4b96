package ipam

import (
	"fmt"
	"reflect"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"stellar.io/stellar/ipam/ipampb"
)

// goverter generates the bodies of these conversions in wire_commands.gen.go, and fails if a command or its message has
// a field that the other lacks. Fields match by name, in any case.
//
//goverter:variables
//goverter:matchIgnoreCase
//goverter:ignoreUnexported
//goverter:enum no
//goverter:useZeroValueOnPointerInconsistency
//goverter:extend (addr|prefix|hash|grant|listenPort|lans|u?int(16|64))(To|From)PB
//goverter:extend (ownerKind|role|mode|leaseState|portTarget)ToPB (ownerKind|role|mode|leaseState|uint32)FromPB
var (
	//goverter:map SubnetBits | subnetBitsToPB
	initClusterToPB        func(InitCluster) (*ipampb.InitCluster, error)
	initClusterFromPB      func(*ipampb.InitCluster) InitCluster
	registerNodeToPB       func(RegisterNode) (*ipampb.RegisterNode, error)
	registerNodeFromPB     func(*ipampb.RegisterNode) RegisterNode
	updateNodeToPB         func(UpdateNode) (*ipampb.UpdateNode, error)
	updateNodeFromPB       func(*ipampb.UpdateNode) UpdateNode
	removeNodeToPB         func(RemoveNode) (*ipampb.RemoveNode, error)
	removeNodeFromPB       func(*ipampb.RemoveNode) RemoveNode
	claimSubnetToPB        func(ClaimSubnet) (*ipampb.ClaimSubnet, error)
	claimSubnetFromPB      func(*ipampb.ClaimSubnet) ClaimSubnet
	releaseSubnetToPB      func(ReleaseSubnet) (*ipampb.ReleaseSubnet, error)
	releaseSubnetFromPB    func(*ipampb.ReleaseSubnet) ReleaseSubnet
	bindLeaseToPB          func(BindLease) (*ipampb.BindLease, error)
	bindLeaseFromPB        func(*ipampb.BindLease) BindLease
	markLeaseToPB          func(MarkLease) (*ipampb.MarkLease, error)
	markLeaseFromPB        func(*ipampb.MarkLease) MarkLease
	releaseLeaseToPB       func(ReleaseLease) (*ipampb.ReleaseLease, error)
	releaseLeaseFromPB     func(*ipampb.ReleaseLease) ReleaseLease
	freeLeaseToPB          func(FreeLease) (*ipampb.FreeLease, error)
	freeLeaseFromPB        func(*ipampb.FreeLease) FreeLease
	reserveAddressToPB     func(ReserveAddress) (*ipampb.ReserveAddress, error)
	reserveAddressFromPB   func(*ipampb.ReserveAddress) ReserveAddress
	unreserveAddressToPB   func(UnreserveAddress) (*ipampb.UnreserveAddress, error)
	unreserveAddressFromPB func(*ipampb.UnreserveAddress) UnreserveAddress
	tickToPB               func(Tick) (*ipampb.Tick, error)
	tickFromPB             func(*ipampb.Tick) Tick
	createTokenToPB        func(CreateToken) (*ipampb.CreateToken, error)
	createTokenFromPB      func(*ipampb.CreateToken) CreateToken
	revokeTokenToPB        func(RevokeToken) (*ipampb.RevokeToken, error)
	revokeTokenFromPB      func(*ipampb.RevokeToken) RevokeToken
	//goverter:map RegisterNode Node
	joinNodeToPB func(JoinNode) (*ipampb.JoinNode, error)
	//goverter:map Node RegisterNode
	joinNodeFromPB        func(*ipampb.JoinNode) JoinNode
	drainNodeToPB         func(DrainNode) (*ipampb.DrainNode, error)
	drainNodeFromPB       func(*ipampb.DrainNode) DrainNode
	raiseGenerationToPB   func(RaiseGeneration) (*ipampb.RaiseGeneration, error)
	raiseGenerationFromPB func(*ipampb.RaiseGeneration) RaiseGeneration
	endReclaimToPB        func(EndReclaim) (*ipampb.EndReclaim, error)
	endReclaimFromPB      func(*ipampb.EndReclaim) EndReclaim
	claimHeldToPB         func(ClaimHeld) (*ipampb.ClaimHeld, error)
	claimHeldFromPB       func(*ipampb.ClaimHeld) ClaimHeld
	//goverter:autoMap Facts
	setFactsToPB func(SetFacts) (*ipampb.SetFacts, error)
	//goverter:map . Facts | checkedFactsFromPB
	setFactsFromPB func(*ipampb.SetFacts) SetFacts
	setToPB        func(Set) (*ipampb.Set, error)
	setFromPB      func(*ipampb.Set) Set
	//goverter:autoMap Service
	setServiceToPB func(SetService) (*ipampb.SetService, error)
	//goverter:map . Service | serviceFromPB
	//goverter:map . Addr | serviceAddrFromPB
	setServiceFromPB func(*ipampb.SetService) SetService
	//goverter:autoMap Client
	addClientToPB func(AddClient) (*ipampb.AddClient, error)
	//goverter:map . Client | clientFromPB
	addClientFromPB    func(*ipampb.AddClient) AddClient
	removeClientToPB   func(RemoveClient) (*ipampb.RemoveClient, error)
	removeClientFromPB func(*ipampb.RemoveClient) RemoveClient
	//goverter:map SubnetBits | subnetBitsToPB
	createNetworkToPB   func(CreateNetwork) (*ipampb.CreateNetwork, error)
	createNetworkFromPB func(*ipampb.CreateNetwork) CreateNetwork
	setNetworkToPB      func(SetNetwork) (*ipampb.SetNetwork, error)
	setNetworkFromPB    func(*ipampb.SetNetwork) SetNetwork
	removeNetworkToPB   func(RemoveNetwork) (*ipampb.RemoveNetwork, error)
	removeNetworkFromPB func(*ipampb.RemoveNetwork) RemoveNetwork
	allowNetworkToPB    func(AllowNetwork) (*ipampb.AllowNetwork, error)
	allowNetworkFromPB  func(*ipampb.AllowNetwork) AllowNetwork
	denyNetworkToPB     func(DenyNetwork) (*ipampb.DenyNetwork, error)
	denyNetworkFromPB   func(*ipampb.DenyNetwork) DenyNetwork
	//goverter:autoMap Names
	setLeaseNamesToPB func(SetLeaseNames) (*ipampb.SetLeaseNames, error)
	//goverter:map . Names | leaseNamesFromPB
	setLeaseNamesFromPB func(*ipampb.SetLeaseNames) SetLeaseNames
	//goverter:autoMap HeldNetwork
	//goverter:map HeldNetwork.SubnetBits SubnetBits | subnetBitsToPB
	//goverter:map HeldNetwork.Project.Name Project
	//goverter:map HeldNetwork.Project.Fixed Fixed
	//goverter:map HeldNetwork.Project.Gateway Gateway
	//goverter:map HeldNetwork.Project.IPRange IpRange
	reclaimNetworkToPB func(ReclaimNetwork) (*ipampb.ReclaimNetwork, error)
	//goverter:map . HeldNetwork | heldNetworkFromPB
	reclaimNetworkFromPB func(*ipampb.ReclaimNetwork) ReclaimNetwork
	//goverter:autoMap Revocation
	//goverter:map Revocation.Exit.Network ExitNetwork
	//goverter:map Revocation.Exit.Node ExitNode
	reportRevokedToPB func(ReportRevoked) (*ipampb.ReportRevoked, error)
	//goverter:map . Revocation | revocationFromPB
	reportRevokedFromPB func(*ipampb.ReportRevoked) ReportRevoked
	growNetworkToPB     func(GrowNetwork) (*ipampb.GrowNetwork, error)
	growNetworkFromPB   func(*ipampb.GrowNetwork) GrowNetwork
	//goverter:map . Networks | projectNetworksToPB
	upProjectToPB func(UpProject) (*ipampb.UpProject, error)
	//goverter:map Networks Former | formerSubnetsFromPB
	upProjectFromPB   func(*ipampb.UpProject) UpProject
	downProjectToPB   func(DownProject) (*ipampb.DownProject, error)
	downProjectFromPB func(*ipampb.DownProject) DownProject
	setIPv6ToPB       func(SetIPv6) (*ipampb.SetIPv6, error)
	setIPv6FromPB     func(*ipampb.SetIPv6) SetIPv6
	//goverter:map RegisterNode Node
	joinRouterToPB func(JoinRouter) (*ipampb.JoinRouter, error)
	//goverter:map Node RegisterNode
	joinRouterFromPB func(*ipampb.JoinRouter) JoinRouter
	//goverter:autoMap Placement
	setPlacementToPB func(SetPlacement) (*ipampb.SetPlacement, error)
	//goverter:map . Placement | placementFromPB
	setPlacementFromPB func(*ipampb.SetPlacement) SetPlacement
	//goverter:map ListenPort Listen
	addPortForwardToPB func(AddPortForward) (*ipampb.AddPortForward, error)
	//goverter:map Listen ListenPort
	//goverter:map TargetPort | portOrZero
	addPortForwardFromPB func(*ipampb.AddPortForward) AddPortForward
	//goverter:map ListenPort Listen
	removePortForwardToPB func(RemovePortForward) (*ipampb.RemovePortForward, error)
	//goverter:map Listen ListenPort
	removePortForwardFromPB func(*ipampb.RemovePortForward) RemovePortForward
	setOverrideToPB         func(SetOverride) (*ipampb.SetOverride, error)
	setOverrideFromPB       func(*ipampb.SetOverride) SetOverride
	//goverter:autoMap Target
	//goverter:map Node Node
	//goverter:map Port Listen
	//goverter:map Target.Node TargetNode
	pinPortForwardToPB func(PinPortForward) (*ipampb.PinPortForward, error)
	//goverter:map Listen Port
	//goverter:map . Target | pinnedTargetFromPB
	pinPortForwardFromPB func(*ipampb.PinPortForward) PinPortForward
	//goverter:autoMap Pin
	//goverter:map Pin.Node TargetNode
	addPinnedPortForwardToPB func(AddPinnedPortForward) (*ipampb.AddPinnedPortForward, error)
	//goverter:map . Pin | chosenTargetFromPB
	addPinnedPortForwardFromPB func(*ipampb.AddPinnedPortForward) AddPinnedPortForward
	setVotersToPB              func(SetVoters) (*ipampb.SetVoters, error)
	setVotersFromPB            func(*ipampb.SetVoters) SetVoters
	setEncryptToPB             func(SetEncrypt) (*ipampb.SetEncrypt, error)
	setEncryptFromPB           func(*ipampb.SetEncrypt) SetEncrypt
	//goverter:map Port Listen
	updatePortPinToPB func(UpdatePortPin) (*ipampb.UpdatePortPin, error)
	//goverter:map Listen Port
	updatePortPinFromPB func(*ipampb.UpdatePortPin) UpdatePortPin
	pinRecordToPB       func(PinRecord) (*ipampb.PinRecord, error)
	pinRecordFromPB     func(*ipampb.PinRecord) PinRecord
	voidRecordPinToPB   func(VoidRecordPin) (*ipampb.VoidRecordPin, error)
	voidRecordPinFromPB func(*ipampb.VoidRecordPin) VoidRecordPin

	// The following conversions are for parts of commands.

	//goverter:autoMap Subnet
	fenceToPB func(Fence) *ipampb.Fence
	//goverter:map . Subnet | subnetKeyFromPB
	fenceFromPB      func(*ipampb.Fence) Fence
	subnetKeyFromPB  func(*ipampb.Fence) SubnetKey
	factsFromPB      func(*ipampb.SetFacts) Facts
	serviceFromPB    func(*ipampb.SetService) Service
	clientFromPB     func(*ipampb.AddClient) Client
	leaseNamesFromPB func(*ipampb.SetLeaseNames) LeaseNames
	placementFromPB  func(*ipampb.SetPlacement) Placement
	//goverter:ignore Former
	projectNetworkToPB func(ProjectNetwork) *ipampb.ProjectNetwork
	//goverter:map . Project | projectFromPB
	heldNetworkFromPB func(*ipampb.ReclaimNetwork) HeldNetwork
	//goverter:map Project Name
	projectFromPB func(*ipampb.ReclaimNetwork) Project
	//goverter:map . Exit | exitFromPB
	revocationFromPB func(*ipampb.ReportRevoked) Revocation
	//goverter:map ExitNetwork Network
	//goverter:map ExitNode Node
	exitFromPB func(*ipampb.ReportRevoked) Exit
	//goverter:map TargetNode Node
	//goverter:ignore Namespace
	pinnedTargetFromPB func(*ipampb.PinPortForward) NameOwner
	//goverter:map TargetNode Node
	chosenTargetFromPB   func(*ipampb.AddPinnedPortForward) NameOwner
	portTargetFieldsToPB func(*NameOwner) *ipampb.PortTarget
)

var allCommands = listCommands()

// listCommands registers each command. It passes pointers, because the conversions are assigned later, by an init
// function.
func listCommands() commandCodecs {
	c := commandCodecs{map[reflect.Type]commandEncoder{}, map[protoreflect.FieldDescriptor]commandDecoder{}}
	c.add(&initClusterToPB, &initClusterFromPB)
	c.add(&registerNodeToPB, &registerNodeFromPB)
	c.add(&updateNodeToPB, &updateNodeFromPB)
	c.add(&removeNodeToPB, &removeNodeFromPB)
	c.add(&claimSubnetToPB, &claimSubnetFromPB)
	c.add(&releaseSubnetToPB, &releaseSubnetFromPB)
	c.add(&bindLeaseToPB, &bindLeaseFromPB)
	c.add(&markLeaseToPB, &markLeaseFromPB)
	c.add(&releaseLeaseToPB, &releaseLeaseFromPB)
	c.add(&freeLeaseToPB, &freeLeaseFromPB)
	c.add(&reserveAddressToPB, &reserveAddressFromPB)
	c.add(&unreserveAddressToPB, &unreserveAddressFromPB)
	c.add(&tickToPB, &tickFromPB)
	c.add(&createTokenToPB, &createTokenFromPB)
	c.add(&revokeTokenToPB, &revokeTokenFromPB)
	c.add(&joinNodeToPB, &joinNodeFromPB)
	c.add(&drainNodeToPB, &drainNodeFromPB)
	c.add(&raiseGenerationToPB, &raiseGenerationFromPB)
	c.add(&endReclaimToPB, &endReclaimFromPB)
	c.add(&claimHeldToPB, &claimHeldFromPB)
	c.add(&setFactsToPB, &setFactsFromPB)
	c.add(&setToPB, &setFromPB)
	c.add(&setServiceToPB, &setServiceFromPB)
	c.add(&addClientToPB, &addClientFromPB)
	c.add(&removeClientToPB, &removeClientFromPB)
	c.add(&createNetworkToPB, &createNetworkFromPB)
	c.add(&setNetworkToPB, &setNetworkFromPB)
	c.add(&removeNetworkToPB, &removeNetworkFromPB)
	c.add(&allowNetworkToPB, &allowNetworkFromPB)
	c.add(&denyNetworkToPB, &denyNetworkFromPB)
	c.add(&setLeaseNamesToPB, &setLeaseNamesFromPB)
	c.add(&reclaimNetworkToPB, &reclaimNetworkFromPB)
	c.add(&reportRevokedToPB, &reportRevokedFromPB)
	c.add(&growNetworkToPB, &growNetworkFromPB)
	c.add(&upProjectToPB, &upProjectFromPB)
	c.add(&downProjectToPB, &downProjectFromPB)
	c.add(&setIPv6ToPB, &setIPv6FromPB)
	c.add(&joinRouterToPB, &joinRouterFromPB)
	c.add(&setPlacementToPB, &setPlacementFromPB)
	c.add(&addPortForwardToPB, &addPortForwardFromPB)
	c.add(&removePortForwardToPB, &removePortForwardFromPB)
	c.add(&setOverrideToPB, &setOverrideFromPB)
	c.add(&pinPortForwardToPB, &pinPortForwardFromPB)
	c.add(&addPinnedPortForwardToPB, &addPinnedPortForwardFromPB)
	c.add(&setVotersToPB, &setVotersFromPB)
	c.add(&setEncryptToPB, &setEncryptFromPB)
	c.add(&updatePortPinToPB, &updatePortPinFromPB)
	c.add(&pinRecordToPB, &pinRecordFromPB)
	c.add(&voidRecordPinToPB, &voidRecordPinFromPB)
	return c
}

type (
	commandEncoder func(Command) (*ipampb.Command, error)
	commandDecoder func(proto.Message) Command
)

// commandCodecs finds a command's encoder by its Go type, and its decoder by its field in the oneof of ipampb.Command.
type commandCodecs struct {
	encoders map[reflect.Type]commandEncoder
	decoders map[protoreflect.FieldDescriptor]commandDecoder
}

// add registers the command C, whose message is M.
func (c commandCodecs) add[C Command, M proto.Message](encode *func(C) (M, error), decode *func(M) C) {
	var message M
	kinds := new(ipampb.Command).ProtoReflect().Descriptor().Fields()
	for i := range kinds.Len() {
		field := kinds.Get(i)
		if field.Message() != message.ProtoReflect().Descriptor() {
			continue
		}
		c.decoders[field] = func(m proto.Message) Command { return (*decode)(m.(M)) }
		c.encoders[reflect.TypeFor[C]()] = func(command Command) (*ipampb.Command, error) {
			m, err := (*encode)(command.(C))
			if err != nil {
				return nil, err
			}
			out := &ipampb.Command{}
			out.ProtoReflect().Set(field, protoreflect.ValueOfMessage(m.ProtoReflect()))
			return out, nil
		}
	}
}

// commandToPB returns ErrInvalid for a command that no node could decode.
func commandToPB(c Command) (*ipampb.Command, error) {
	encode, ok := allCommands.encoders[reflect.TypeOf(c)]
	if !ok {
		return nil, fmt.Errorf("%w: %T has no message in ipam.proto", ErrInvalid, c)
	}
	return encode(c)
}

// commandFromPB returns nil for a command without a kind.
func commandFromPB(p *ipampb.Command) Command {
	m := p.ProtoReflect()
	field := m.WhichOneof(m.Descriptor().Oneofs().Get(0))
	decode, ok := allCommands.decoders[field]
	if !ok {
		return nil
	}
	return decode(m.Get(field).Message().Interface())
}
