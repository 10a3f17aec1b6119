// Package bucket stores the objects of an archive in a folder, or in a bucket that speaks S3.
//
// # Addresses
//
//	/mnt/archive/tandem, file:///mnt/archive/tandem   a folder, which must exist
//	s3://BUCKET/PREFIX?OPTION=VALUE&...               a bucket, which must exist; the prefix is optional
//
//	option     meaning
//	endpoint   HOST[:PORT], https://HOST[:PORT], or http://HOST[:PORT] for no TLS; else AWS_ENDPOINT_URL, else AWS
//	region     the bucket's region; else AWS_REGION, else the server is asked
//	pathStyle  true puts the bucket into the path, false into the host name; else the endpoint decides
//	role       true takes the credentials of the pod's or machine's role; a URL also names the server that has them
//	sse        AES256 or aws:kms has the server encrypt each new object; else the bucket's default applies
//	kmsKey     the id, alias or ARN of the key for aws:kms
//
// Without a role, credentials come from a file, or else from AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and
// AWS_SESSION_TOKEN. The file has these names with their values, in the form of AWS's credentials file or of a shell's
// variables. It is read again every minute. No error has a credential, and an address that has one is refused.
//
// A server is verified with the machine's CAs, or those in SSL_CERT_FILE. Without any, Mozilla's are built in.
//
// # Servers
//
// A request that fails for a reason that may pass is made up to five times, and a listing goes on where it has failed.
// If a server does not list its keys in order, each listing reads its whole folder and sorts it.
//
// # A folder that is not mounted
//
// A mount point without its disk looks like a new, empty folder. So the first put makes the file tandem.archive there.
// Once that file has been seen, or if [Config.Used] is set, every call fails without it.
//
// What this package does not do: it makes no bucket or root folder, and knows nothing of the content.
package bucket
