package ipam

// codeRouteExists is the wire code of ErrRouteExists.
const codeRouteExists = 20

// ErrRouteExists means that another program already has a route to the destination.
//
// Deprecated: Applying a Command never produces this error. Route conflicts are reported as routes.ErrRouteExists and
// netsetup.ErrRouteExists.
var ErrRouteExists error = &codedError{code: codeRouteExists, msg: "route exists"}

// Is lets errors.Is match a decoded error against ErrRouteExists, which is not in the table of error codes.
func (e *codedError) Is(target error) bool {
	return e.code == codeRouteExists && target == ErrRouteExists
}
