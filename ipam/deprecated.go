package ipam

// codeRouteExists is the number under which ErrRouteExists travels.
const codeRouteExists = 20

// ErrRouteExists says that a destination already has a route that is not ours. No command
// returns it.
//
// Deprecated: Route conflicts are reported as routes.ErrRouteExists and netsetup.ErrRouteExists.
var ErrRouteExists error = &codedError{code: codeRouteExists, msg: "route exists"}

// Is makes ErrorFromCode's result match ErrRouteExists, which has no entry in codes.
func (e *codedError) Is(target error) bool {
	return e.code == codeRouteExists && target == ErrRouteExists
}
