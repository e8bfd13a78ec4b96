package nerdctl

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/engine"
)

// As with Docker, env files only fill in the variables of the compose files. nerdctl differs in three ways:
//   - It reads one env file, and ignores COMPOSE_ENV_FILES. So Stellar joins the files.
//   - It prefers the project's .env to --env-file. So Stellar disables .env.
//   - It passes --env-file on to `nerdctl run`, which adds all variables to the container. See envPipe.

// maxEnvFiles limits the joined size of the env files to the largest buffer that Linux gives any user's pipe by default.
const maxEnvFiles = 1 << 20

// loadEnvFiles joins the env files of the command into c.envText, and points c.line.EnvFile at a copy in memory. A later
// file overrides an earlier file, and may use its variables. Without env files, nerdctl reads .env by itself.
func (c *Compose) loadEnvFiles() (err error) {
	files := c.line.Values("env-file")
	if len(files) == 0 {
		files = strings.FieldsFunc(c.env.Getenv("COMPOSE_ENV_FILES"), func(r rune) bool { return r == ',' })
	}
	if len(files) == 0 {
		return nil
	}
	for _, file := range files {
		path, err := c.env.Rereadable(file, maxEnvFiles)
		if err != nil {
			return err
		}
		text, err := input.File(path, maxEnvFiles)
		if err != nil {
			return api.Errorf(api.CodeInvalid, "read an env file: %w", err)
		}
		c.envText = append(append(c.envText, text...), '\n')
		if len(c.envText) > maxEnvFiles {
			return api.Errorf(api.CodeInvalid, "with %s, the env files are too large (maximum %d MiB together)", file, maxEnvFiles>>20)
		}
	}
	c.line.EnvFile, err = engine.MemoryFile(c.envText)
	return errors.Join(err, os.Setenv("COMPOSE_DISABLE_ENV_FILE", "true"))
}

// envPipe returns a pipe that holds text, for one call of `nerdctl compose` that creates containers. nerdctl reads its
// --env-file to the end before it creates anything, so each `nerdctl run` finds the pipe empty. Child processes inherit
// the descriptor, which the caller closes.
//
// Exporting the variables instead would let an env file set nerdctl's own variables, such as CONTAINERD_NAMESPACE.
func envPipe(text []byte) (*os.File, error) {
	var ends [2]int
	if err := unix.Pipe(ends[:]); err != nil {
		return nil, fmt.Errorf("create a pipe for the env files: %w", err)
	}
	reader, writer := os.NewFile(uintptr(ends[0]), "env files"), os.NewFile(uintptr(ends[1]), "env files")
	_, err := unix.FcntlInt(writer.Fd(), unix.F_SETPIPE_SZ, len(text))
	if err == nil {
		_, err = writer.Write(text)
	}
	if err := errors.Join(err, writer.Close()); err != nil {
		return nil, errors.Join(fmt.Errorf("write the env files to a pipe: %w", err), reader.Close())
	}
	return reader, nil
}
