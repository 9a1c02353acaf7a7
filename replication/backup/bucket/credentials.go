package bucket

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// keys finds the credentials for S3 where its tools find them: in the environment, in the
// credentials file and, only if role is set, by asking the machine for those of its role. Nothing
// else asks for the latter: where there is no such service, that would be a request to somebody
// else's address.
type keys struct {
	role bool
	from credentials.Provider // where the last ones came from, which knows when they expire
}

// roleService is the environment variable that names another address than the usual one of the
// machine's metadata service, as for Amazon's tools.
const roleService = "AWS_EC2_METADATA_SERVICE_ENDPOINT"

// refusal is an ErrDenied in words of its own.
type refusal string

func (r refusal) Error() string      { return string(r) }
func (refusal) Is(target error) bool { return target == ErrDenied }

const errNoKeys = refusal("no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or write them to the AWS credentials file (AWS_SHARED_CREDENTIALS_FILE, AWS_PROFILE); role=yes in the URL takes the machine's role")

func (k *keys) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	id, secret := os.Getenv("AWS_ACCESS_KEY_ID"), os.Getenv("AWS_SECRET_ACCESS_KEY")
	switch {
	case id != "" && secret != "":
		k.from = &credentials.Static{}
		return credentials.Value{AccessKeyID: id, SecretAccessKey: secret, SessionToken: os.Getenv("AWS_SESSION_TOKEN")}, nil
	case id != "" || secret != "":
		return credentials.Value{}, refusal("only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY is set")
	}
	if path := credentialsFile(); path != "" {
		k.from = &credentials.FileAWSCredentials{Filename: path}
		v, err := k.from.RetrieveWithCredContext(cc)
		if err != nil {
			return v, unreadable(path, err)
		}
		if v.AccessKeyID != "" {
			return v, nil
		}
	}
	if !k.role {
		return credentials.Value{}, errNoKeys
	}
	k.from = roleProvider()
	v, err := k.from.RetrieveWithCredContext(cc)
	if err != nil {
		return v, fmt.Errorf("the machine's role: %w", err)
	}
	return v, nil
}

// stsProxy chooses the proxy for requests to STS.
var stsProxy = http.ProxyFromEnvironment

// roleProvider returns the source of the role's credentials. The library takes one endpoint for
// whichever service the environment selects.
func roleProvider() *credentials.IAM {
	transport := &http.Transport{DisableKeepAlives: true}
	p := &credentials.IAM{Client: &http.Client{Timeout: 10 * time.Second, Transport: transport}}
	switch {
	case os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		// STS is remote. The other services are local, and their secrets must not pass a proxy.
		p.Endpoint, transport.Proxy = os.Getenv("AWS_ENDPOINT_URL_STS"), stsProxy
	case os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") == "" && os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI") == "":
		p.Endpoint = os.Getenv(roleService)
	}
	return p
}

// unreadable tells what is wrong with the credentials file. The parser's errors repeat its lines,
// secrets included.
func unreadable(path string, err error) error {
	var file *fs.PathError
	if errors.As(err, &file) {
		return refusal("the AWS credentials file: " + file.Error())
	}
	return refusal(fmt.Sprintf("%s gives no credentials for the profile %q: aws_access_key_id and aws_secret_access_key belong there, each in a line with =",
		path, cmp.Or(os.Getenv("AWS_PROFILE"), "default")))
}

// credentialsFile is the path of the AWS credentials file, empty if there is none. One that was
// named has to exist.
func credentialsFile() string {
	if path := os.Getenv("AWS_SHARED_CREDENTIALS_FILE"); path != "" {
		return path
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return ""
	}
	path := filepath.Join(home, ".aws", "credentials")
	if _, err := os.Stat(path); err != nil {
		return ""
	}
	return path
}

// Retrieve is only here because the library's interface has it.
func (k *keys) Retrieve() (credentials.Value, error) { return k.RetrieveWithCredContext(nil) }

func (k *keys) IsExpired() bool { return k.from == nil || k.from.IsExpired() }
