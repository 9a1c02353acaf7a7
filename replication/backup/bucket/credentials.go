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

// credentialChain finds S3 credentials where the AWS tools do: in the environment, in the
// credentials file and, only if role is set, from the machine's IAM role. The role is never queried
// by default, because without a metadata service the request would go to an unrelated host.
type credentialChain struct {
	role bool
	from credentials.Provider // source of the last credentials; tracks their expiry
}

// metadataEndpointVar is the environment variable that overrides the address of the instance
// metadata service, as in the AWS tools.
const metadataEndpointVar = "AWS_EC2_METADATA_SERVICE_ENDPOINT"

// deniedError is an ErrDenied with its own message.
type deniedError string

func (r deniedError) Error() string      { return string(r) }
func (deniedError) Is(target error) bool { return target == ErrDenied }

const errNoCredentials = deniedError("no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or write them to the AWS credentials file (AWS_SHARED_CREDENTIALS_FILE, AWS_PROFILE); role=yes in the URL uses the machine's IAM role")

func (k *credentialChain) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	id, secret := os.Getenv("AWS_ACCESS_KEY_ID"), os.Getenv("AWS_SECRET_ACCESS_KEY")
	switch {
	case id != "" && secret != "":
		k.from = &credentials.Static{}
		return credentials.Value{AccessKeyID: id, SecretAccessKey: secret, SessionToken: os.Getenv("AWS_SESSION_TOKEN")}, nil
	case id != "" || secret != "":
		return credentials.Value{}, deniedError("only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY is set")
	}
	if path := credentialsFile(); path != "" {
		k.from = &credentials.FileAWSCredentials{Filename: path}
		v, err := k.from.RetrieveWithCredContext(cc)
		if err != nil {
			return v, credentialsFileError(path, err)
		}
		if v.AccessKeyID != "" {
			return v, nil
		}
	}
	if !k.role {
		return credentials.Value{}, errNoCredentials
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

// roleProvider returns the provider of the role's credentials. The library takes a single endpoint
// for whichever service the environment selects.
func roleProvider() *credentials.IAM {
	transport := &http.Transport{DisableKeepAlives: true}
	p := &credentials.IAM{Client: &http.Client{Timeout: 10 * time.Second, Transport: transport}}
	switch {
	case os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		// STS is remote. The other services are local, and their secrets must not pass through a
		// proxy.
		p.Endpoint, transport.Proxy = os.Getenv("AWS_ENDPOINT_URL_STS"), stsProxy
	case os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") == "" && os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI") == "":
		p.Endpoint = os.Getenv(metadataEndpointVar)
	}
	return p
}

// credentialsFileError describes a problem with the credentials file. It omits the parser's error,
// which quotes lines of the file, including secrets.
func credentialsFileError(path string, err error) error {
	if file, ok := errors.AsType[*fs.PathError](err); ok {
		return deniedError("the AWS credentials file: " + file.Error())
	}
	return deniedError(fmt.Sprintf("%s has no credentials for the profile %q: it needs aws_access_key_id and aws_secret_access_key, each on a line of the form name = value",
		path, cmp.Or(os.Getenv("AWS_PROFILE"), "default")))
}

// credentialsFile returns the path of the AWS credentials file, or "" if there is none. A file that
// is named explicitly must exist.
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

// Retrieve exists only to satisfy the library's interface.
func (k *credentialChain) Retrieve() (credentials.Value, error) {
	return k.RetrieveWithCredContext(nil)
}

func (k *credentialChain) IsExpired() bool { return k.from == nil || k.from.IsExpired() }
