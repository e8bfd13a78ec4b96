package agent

import "stellar.io/stellar/agent/labels"

// Wish is what a container's labels ask for.
//
// Deprecated: Use labels.Wish.
type Wish = labels.Wish

// Trust is what is known about the origin of a container's labels.
//
// Deprecated: Use labels.Trust.
type Trust = labels.Trust

// RejectError says why a container is not attached. Its former method Strict is a field.
//
// Deprecated: Use labels.RejectError.
type RejectError = labels.RejectError
