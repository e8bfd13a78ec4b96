package dockerapi

import (
	"fmt"
	"net/http"
)

// statusError is an error response with an HTTP status. It encodes to JSON in Docker's error format.
type statusError struct {
	status  int
	Message string `json:"message"`
}

func (e *statusError) Error() string { return e.Message }

func invalid(format string, args ...any) error {
	return &statusError{http.StatusBadRequest, fmt.Sprintf(format, args...)}
}

func notFound(format string, args ...any) error {
	return &statusError{http.StatusNotFound, fmt.Sprintf(format, args...)}
}

func unavailable(format string, args ...any) error {
	return &statusError{http.StatusServiceUnavailable, fmt.Sprintf(format, args...)}
}

func forbidden(r *http.Request) error {
	const format = "%.16s %.128s is not available: Stellar's discovery socket only lists containers, their network and their events"
	return &statusError{http.StatusForbidden, fmt.Sprintf(format, r.Method, r.URL.Path)}
}
