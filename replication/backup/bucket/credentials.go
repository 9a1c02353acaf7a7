package bucket

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// credentialChain finds S3 credentials in a directory of secrets, and then where the AWS tools do:
// in the environment, in the credentials file and, only if role is set, from the machine's IAM
// role. The role is never queried by default, because without a metadata service the request would
// go to an unrelated host.
type credentialChain struct {
	role bool
	from credentials.Provider // source of the last credentials; tracks their expiry
}

// metadataEndpointVar is the environment variable that overrides the address of the instance
// metadata service, as in the AWS tools.
const metadataEndpointVar = "AWS_EC2_METADATA_SERVICE_ENDPOINT"

// credentialsDirVar names a directory with one file for each of the environment variables of an
// access key, such as a mounted Kubernetes Secret. Unlike the environment, it can change while the
// process runs.
const credentialsDirVar = "CAIRN_S3_CREDENTIALS_DIR"

// deniedError is an ErrDenied with its own message.
type deniedError string

func (r deniedError) Error() string      { return string(r) }
func (deniedError) Is(target error) bool { return target == ErrDenied }

const errNoCredentials = deniedError("no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or write them to the AWS credentials file (AWS_SHARED_CREDENTIALS_FILE, AWS_PROFILE); role=yes in the URL uses the machine's IAM role")

func (k *credentialChain) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	dir := os.Getenv(credentialsDirVar)
	for _, lookup := range []func(string) (string, error){secretFiles(dir).lookup, lookupEnv} {
		if v, err := accessKey(lookup); err != nil || v.AccessKeyID != "" {
			k.from = &credentials.Static{}
			return v, err
		}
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
	if !k.role && dir != "" {
		return credentials.Value{}, deniedError(fmt.Sprintf("no credentials: %s has no files named AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; "+
			"if it is a Kubernetes Secret, check that the Secret exists and has those keys", dir))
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

// accessKey returns the access key in the variables that lookup provides. It is empty if none is set.
func accessKey(lookup func(name string) (string, error)) (credentials.Value, error) {
	id, idErr := lookup("AWS_ACCESS_KEY_ID")
	secret, secretErr := lookup("AWS_SECRET_ACCESS_KEY")
	token, tokenErr := lookup("AWS_SESSION_TOKEN")
	if err := cmp.Or(idErr, secretErr, tokenErr); err != nil {
		return credentials.Value{}, deniedError("failed to read the credentials: " + err.Error())
	}
	if (id == "") != (secret == "") {
		return credentials.Value{}, deniedError("only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY is set")
	}
	return credentials.Value{AccessKeyID: id, SecretAccessKey: secret, SessionToken: token}, nil
}

func lookupEnv(name string) (string, error) { return os.Getenv(name), nil }

// secretFiles is the directory of credentialsDirVar, or "".
type secretFiles string

func (dir secretFiles) lookup(name string) (string, error) {
	if dir == "" {
		return "", nil
	}
	text, err := os.ReadFile(filepath.Join(string(dir), name))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return strings.TrimSpace(string(text)), err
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
