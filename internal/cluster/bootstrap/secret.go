package bootstrap

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"unicode/utf8"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/base/input"
)

const (
	minSecretLength = 32
	maxSecretFile   = 4 << 10
	// The two directions have different labels, so that a proof cannot be reflected to its sender.
	clientLabel, serverLabel = "EXPORTER-stellar-bootstrap-client", "EXPORTER-stellar-bootstrap-server"
)

// SecretFile is the path of the shared secret. The file is read for each message, so a change needs no restart.
type SecretFile string

// Check returns an error with a hint if the file cannot be used.
func (f SecretFile) Check() error {
	_, err := f.read()
	return err
}

func (f SecretFile) read() ([]byte, error) {
	const makeOne = "write the same output of `openssl rand -hex 32` into that file on every machine, with the mode 0600"
	path := string(f)
	refusal := func(format string, args ...any) *api.Error {
		return api.Errorf(api.CodeInvalid, "the secret file %s %s", path, fmt.Sprintf(format, args...)).WithHint(makeOne)
	}
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, refusal("does not exist")
	case err != nil:
		return nil, refusal("cannot be read (%v)", errors.Unwrap(err))
	case !info.Mode().IsRegular():
		return nil, refusal("is not a regular file")
	case info.Mode().Perm()&0o066 != 0:
		return nil, refusal("is open to other users (mode %04o)", info.Mode().Perm()).WithHint(hint.AsRoot("chmod 600 " + shellescape.Quote(path)).Quoted())
	}
	data, err := input.Bytes(path, maxSecretFile)
	if errors.Is(err, input.ErrContent) {
		return nil, api.Errorf(api.CodeInvalid, "the secret file %w", err).WithHint(makeOne)
	}
	if err != nil {
		return nil, refusal("cannot be read (%v)", errors.Unwrap(err))
	}
	text, err := input.Text(data)
	if err != nil {
		return nil, refusal("is not text in UTF-8")
	}
	secret := bytes.TrimSpace(text)
	if utf8.RuneCount(secret) < minSecretLength {
		return nil, refusal("has fewer than %d characters", minSecretLength)
	}
	return secret, nil
}

// prove returns the proof that one side of a TLS session knows the secret. The proof is useless in any other session.
func prove(secret []byte, session tls.ConnectionState, label string) (string, error) {
	material, err := session.ExportKeyingMaterial(label, nil, sha256.Size)
	if err != nil {
		return "", err
	}
	mac := hmac.New(sha256.New, secret)
	mac.Write(material)
	return hex.EncodeToString(mac.Sum(nil)), nil
}

// verify reports whether proof is the result of prove.
func verify(proof string, secret []byte, session tls.ConnectionState, label string) bool {
	want, err := prove(secret, session, label)
	return err == nil && hmac.Equal([]byte(proof), []byte(want))
}
