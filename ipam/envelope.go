package ipam

import (
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"stellar.io/stellar/ipam/ipampb"
)

// envelopeVersion is the first byte of an entry.
const envelopeVersion = 1

// maxEntry bounds what Encode makes: Raft suggests entries of at most 512 KiB.
const maxEntry = 512 << 10

// Command is one change of the state: one of the structs that wire_commands.go lists.
type Command interface {
	// apply executes the command. A refusal changes nothing.
	apply(*tx) Result
}

// Envelope is what one log entry holds: commands that are executed in order,
// each with a result of its own. A refused one does not keep the next from being
// executed.
type Envelope struct {
	Request  RequestID // zero: not remembered, a replay is executed again
	Commands []Command
}

// Encode returns the entry. It wraps ErrInvalid when the envelope holds what
// cannot be written down (texts that are not UTF-8, unknown modes) or is too large.
func (e Envelope) Encode() ([]byte, error) {
	if len(e.Commands) > MaxCommands {
		return nil, fmt.Errorf("%w: %d commands, at most %d fit", ErrInvalid, len(e.Commands), MaxCommands)
	}
	m := &ipampb.Envelope{Commands: make([]*ipampb.Command, 0, len(e.Commands))}
	if e.Request != (RequestID{}) {
		m.Request = &ipampb.RequestID{Node: string(e.Request.Node), Seq: e.Request.Seq}
	}
	for i, c := range e.Commands {
		p, err := commandToPB(c)
		if err != nil {
			return nil, fmt.Errorf("encode command %d (%T): %w", i, c, err)
		}
		m.Commands = append(m.Commands, p)
	}
	data, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend([]byte{envelopeVersion}, m)
	if err != nil {
		return nil, fmt.Errorf("%w: encode envelope: %w", ErrInvalid, err)
	}
	if len(data) > maxEntry {
		return nil, fmt.Errorf("%w: envelope of %d bytes, at most %d fit", ErrInvalid, len(data), maxEntry)
	}
	return data, nil
}

// DecodeEnvelope is the inverse of Encode. Whatever this version does not know
// (another envelope version, a command, a field, an enum value) makes the whole
// entry an ErrUnknownCommand.
func DecodeEnvelope(data []byte) (Envelope, error) {
	e, _, err := decodeEntry(data)
	return e, err
}

// decodeEntry is DecodeEnvelope, and says what level the entry needs.
func decodeEntry(data []byte) (Envelope, need, error) {
	n := need{level: 1}
	if len(data) == 0 {
		return Envelope{}, n, fmt.Errorf("%w: empty entry", ErrUnknownCommand)
	}
	if data[0] != envelopeVersion {
		return Envelope{}, n, fmt.Errorf("%w: envelope version %d", ErrUnknownCommand, data[0])
	}
	m := &ipampb.Envelope{}
	if err := proto.Unmarshal(data[1:], m); err != nil {
		return Envelope{}, n, fmt.Errorf("%w: %w", ErrUnknownCommand, err)
	}
	if err := n.read(m.ProtoReflect()); err != nil {
		return Envelope{}, n, err
	}
	e := Envelope{
		Request:  RequestID{Node: NodeID(m.GetRequest().GetNode()), Seq: m.GetRequest().GetSeq()},
		Commands: make([]Command, 0, len(m.Commands)),
	}
	for i, p := range m.Commands {
		c := commandFromPB(p)
		if c == nil {
			return Envelope{}, n, fmt.Errorf("%w: command %d", ErrUnknownCommand, i)
		}
		e.Commands = append(e.Commands, c)
	}
	return e, n, nil
}

// read notes what a message needs. It refuses one that holds, at any depth, a field or an
// enum value that this version does not know.
func (n *need) read(m protoreflect.Message) (err error) {
	if len(m.GetUnknown()) > 0 {
		return fmt.Errorf("%w: unknown field in %s", ErrUnknownCommand, m.Descriptor().Name())
	}
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		n.note(f.FullName())
		switch {
		case f.IsList() && f.Message() != nil:
			for i := 0; i < v.List().Len() && err == nil; i++ {
				err = n.read(v.List().Get(i).Message())
			}
		case f.Message() != nil:
			err = n.read(v.Message())
		case f.Enum() != nil:
			value := f.Enum().Values().ByNumber(v.Enum())
			if value == nil {
				err = fmt.Errorf("%w: %s %d", ErrUnknownCommand, f.Name(), v.Enum())
				break
			}
			n.note(value.FullName())
		}
		return err == nil
	})
	return err
}
