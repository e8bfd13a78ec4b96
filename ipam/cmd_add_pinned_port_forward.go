package ipam

import "errors"

// AddPinnedPortForward is AddPortForward with a pin that an operator has chosen. If the forward exists, the command
// replaces its pin, and may also change its Network. It fails as AddPortForward does, and requires Level 8.
type AddPinnedPortForward struct {
	Add AddPortForward
	Pin NameOwner // Its Namespace requires Level 9.
	// Masquerade replaces PortPin.Masquerade. It requires a Pin with a Namespace.
	Masquerade bool
}

// validate returns an error that wraps ErrInvalid.
func (c AddPinnedPortForward) validate() error {
	if c.Masquerade && c.Pin.Namespace == "" {
		return asInvalid(errors.New("a masqueraded port needs a pin with a namespace"))
	}
	return errors.Join(c.Add.validate(), asInvalid(c.Pin.validate()))
}

func (c AddPinnedPortForward) apply(t *tx) Result {
	if err := c.validate(); err != nil {
		return Result{Err: err}
	}
	f := c.Add.forward()
	stored, exists := parsePortForward(f.key(), t.Setting(f.key()))
	stored.Network = f.Network
	_, isMember := t.byName[f.Node]
	if exists && isMember && stored.SameTarget(f) { // AddPortForward cannot fail under these conditions.
		t.putSetting(stored.key(), stored.value())
	}
	if result := c.Add.apply(t); result.Err != nil {
		return result
	}
	f.PortPin = PortPin{Pin: c.Pin, PinChosen: true, Masquerade: c.Masquerade}
	t.putPin(f.pinKey(), f.storedPin())
	return Result{}
}

func (c AddPinnedPortForward) checkSizes() error {
	return errors.Join(c.Add.checkSizes(), c.Pin.checkSizes())
}

func (c AddPinnedPortForward) growth(s *State) []growth { return c.Add.growth(s) }
