package ipam

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
)

// RecordPin ties a DNS record to the owner of its target. It is zero if the record has no pin.
type RecordPin struct {
	Owner NameOwner
	// Void is true if the owner's node, or the owner's external service, has been removed. The record then has no
	// address, even if another node or service gets that name.
	Void    bool
	Changed Revision
}

// RecordPin returns the pin of the DNS record with this name.
func (s *State) RecordPin(name string) RecordPin {
	key := SettingRecordPin + name
	p := s.pinAt(key)
	return RecordPin{Owner: p.Pin, Void: p.PinVoid, Changed: s.revision(object{kindSetting, key})}
}

// PinRecord pins a DNS record to the owner of its target. It changes nothing unless the record's value is Target. A later
// change of that value removes the pin. It requires Level 10.
type PinRecord struct {
	Name, Target string
	// From is the present pin, which is zero for a record without one. The command changes nothing if the pin is another
	// one, or is void. So a late command of the leader never undoes an operator's choice.
	From, To NameOwner
	// Chosen is true for an operator's command, which replaces any pin, and ignores From.
	Chosen bool
}

// validate returns an error that wraps ErrInvalid.
func (c PinRecord) validate() error {
	if c.To.Namespace == "" {
		return asInvalid(errors.New("the pin of a record needs a namespace"))
	}
	return asInvalid(cmp.Or(checkPinnedName(c.Name), checkWord("record target", c.Target, maxHostname), c.To.validate()))
}

func (c PinRecord) apply(t *tx) Result {
	if err := c.validate(); err != nil {
		return Result{Err: err}
	}
	present := t.RecordPin(c.Name)
	mayReplace := c.Chosen || present.Owner == c.From && !present.Void
	if mayReplace && t.Setting(SettingName+c.Name) == c.Target {
		t.putPin(SettingRecordPin+c.Name, storedPin{Target: c.Target, PortPin: PortPin{Pin: c.To}})
	}
	return Result{}
}

func (c PinRecord) checkSizes() error {
	return errors.Join(checkSize("name", c.Name, maxHostname), checkSize("record target", c.Target, maxHostname),
		c.From.checkSizes(), c.To.checkSizes())
}

// VoidRecordPin voids the pin of a DNS record, because Node has removed the external service that the pin names. It changes
// nothing if the pin has changed since the revision Pinned, or names anything but an external service of Node. It
// requires Level 10.
type VoidRecordPin struct {
	Node   NodeID
	Name   string // of the record
	Pinned Revision
}

func (c VoidRecordPin) apply(t *tx) Result {
	node, err := t.member(c.Node)
	if err != nil {
		return Result{Err: err}
	}
	key := SettingRecordPin + c.Name
	p := t.pinAt(key)
	namesOwnService := p.Pin.External && p.Pin.Node == node.Name
	if namesOwnService && t.revision(object{kindSetting, key}) == c.Pinned {
		p.PinVoid = true
		t.putSetting(key, p.value())
	}
	return Result{}
}

// dropOrphanedPin removes the pin of a record that was removed, or has got another value.
func (t *tx) dropOrphanedPin(name string) {
	if key := SettingRecordPin + name; t.isOrphanedPin(key) {
		t.putSetting(key, "")
	}
}

// checkPinnedName validates the name of a record that has a pin. The pin's key must fit into the table of revisions.
func checkPinnedName(name string) error {
	return checkWord("record name", name, maxObjectID-len(SettingRecordPin))
}

// checkRecordPinSetting validates a record's stored pin. If value is empty, it checks only the key.
func (t *tables) checkRecordPinSetting(key, value string) error {
	name := strings.TrimPrefix(key, SettingRecordPin)
	if err := checkPinnedName(name); err != nil || value == "" {
		return err
	}
	if p, parsed := parsePin(value); !parsed || p.IsLegacy() || t.cluster.Level < RecordPinLevel {
		return fmt.Errorf("invalid pin of record %q", name)
	}
	return nil
}

// recordPin decides which pin a record has after a restore.
func (m *merger) recordPin(key string) string {
	return m.recordAttribute(key, strings.TrimPrefix(key, SettingRecordPin))
}
