package events

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"time"

	containersapi "github.com/containerd/containerd/api/services/containers/v1"
	"github.com/containerd/typeurl/v2"
	"google.golang.org/protobuf/types/known/fieldmaskpb"
)

// storedHostnameAnnotation repeats a host name that StoreHostname has written into a spec, and so tells that name from one
// that the user has chosen. It lacks the prefix of Stellar's labels, because annotations with that prefix configure a
// container.
const storedHostnameAnnotation = "io.stellar.hostname"

// StoreHostname writes a host name into a container's spec, so that the runtime gives that name to each later task. The
// empty name removes a stored one. A running task keeps its name.
//
// The call is idempotent. It does nothing if the user has chosen a host name, or if the container that was created at the
// given time no longer exists.
func (c *Client) StoreHostname(ctx context.Context, key Key, created time.Time, name string) error {
	if err := c.storeHostname(ctx, key, created, name); ignoreNotFound(err) != nil {
		return fmt.Errorf("store the host name of %s: %w", key, err)
	}
	return nil
}

func (c *Client) storeHostname(ctx context.Context, key Key, created time.Time, name string) error {
	ctx, cancel := context.WithTimeout(inNamespace(ctx, key.Namespace), c.cfg.CallTimeout)
	defer cancel()
	resp, err := c.containers.Get(ctx, &containersapi.GetContainerRequest{ID: key.ID})
	if err != nil {
		return err
	}
	record := resp.GetContainer()
	present := c.fromRecord(key.Namespace, record)
	if err := present.readSpec(record.GetSpec()); err != nil {
		return err
	}
	if !present.Created.Equal(created) || present.Hostname != "" || present.StoredHostname == name {
		return nil
	}
	if record.Spec.Value, err = withHostname(record.GetSpec(), present.Annotations, name); err != nil {
		return err
	}
	onlySpec := &fieldmaskpb.FieldMask{Paths: []string{"spec"}}
	_, err = c.containers.Update(ctx, &containersapi.UpdateContainerRequest{Container: record, UpdateMask: onlySpec})
	return err
}

// withHostname returns a spec with the stored host name, or without one if name is empty. annotations are the spec's. It
// keeps the fields that it does not know.
func withHostname(stored typeurl.Any, annotations map[string]string, name string) ([]byte, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(stored.GetValue(), &fields); err != nil {
		return nil, err
	}
	next := map[string]string{}
	maps.Copy(next, annotations)
	if name == "" {
		delete(fields, "hostname")
		delete(next, storedHostnameAnnotation)
	} else {
		fields["hostname"], _ = json.Marshal(name) // Strings cannot fail to encode.
		next[storedHostnameAnnotation] = name
	}
	fields["annotations"], _ = json.Marshal(next)
	return json.Marshal(fields)
}
