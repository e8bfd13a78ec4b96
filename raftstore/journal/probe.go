package journal

import (
	"context"
	"errors"
	"fmt"
)

const (
	// probeSuffix ends the name of the file that Probe writes and removes.
	probeSuffix = ".probe"
	// probeSize is the free space that Probe requires. It leaves a margin for other programs that write to the disk.
	probeSize = 64 << 10
)

// Probe returns an error if the journal has failed, or if its disk has no room for further records. A successful
// Append is no proof of room, because the file's last block can take some records even on a full disk.
//
// Probe returns ctx's error if the disk does not answer in time.
func (j *Journal) Probe(ctx context.Context) error {
	if err := j.Failed(); err != nil {
		return err
	}
	select {
	case j.probing <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("probe the journal's disk: %w", context.Cause(ctx))
	}
	done := make(chan error, 1)
	j.spawn(func() {
		defer func() { <-j.probing }()
		done <- j.writeProbe()
	})
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	if err != nil {
		return fmt.Errorf("probe the journal's disk: %w", err)
	}
	return nil
}

// writeProbe writes a temporary file beside the journal. It needs no fsync, because local file systems reserve the
// space during the write.
func (j *Journal) writeProbe() error {
	path := j.path + probeSuffix
	f, err := j.fs.Create(path)
	if err != nil {
		return err
	}
	_, err = f.Write(make([]byte, probeSize))
	return errors.Join(err, f.Close(), j.fs.Remove(path))
}
