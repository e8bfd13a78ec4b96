package agent

import "stellar.io/stellar/agent/labels"

// Wish is the configuration that a container's labels request.
//
// Deprecated: Use labels.Wish.
type Wish = labels.Wish

// Trust describes the origin of a container's labels.
//
// Deprecated: Use labels.Trust.
type Trust = labels.Trust

// RejectError says why a container is not attached. Strict, which used to be a method, is now a field.
//
// Deprecated: Use labels.RejectError.
type RejectError = labels.RejectError
