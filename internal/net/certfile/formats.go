package certfile

import (
	"bytes"
	"crypto/x509"
)

const convertPKCS7 = "convert it with openssl pkcs7 -print_certs"

// What follows the header of the outermost sequence in ASN.1.
const (
	pkcs12Start = "\x02\x01\x03\x30"                         // version 3, and a sequence
	pkcs7Start  = "\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07" // the type of the content
)

// binaryFormat names the format of a binary file with certificates or keys, and says how to convert
// it. It returns "" for other data.
func binaryFormat(data []byte) string {
	if bytes.HasPrefix(data, []byte("\xfe\xed\xfe\xed")) || bytes.HasPrefix(data, []byte("\xce\xce\xce\xce")) {
		return "it is a Java key store (JKS); export it with keytool"
	}

	content, ok := sequenceContent(data)
	switch {
	case !ok:
		return ""
	case bytes.HasPrefix(content, []byte(pkcs12Start)):
		return "it is PKCS #12 (.p12, .pfx); convert it with openssl pkcs12 -nodes -in FILE"
	case bytes.HasPrefix(content, []byte(pkcs7Start)):
		return "it is PKCS #7 (.p7b) in DER; " + convertPKCS7 + " -inform der -in FILE"
	}

	if _, err := x509.ParseCertificates(data); err == nil {
		return "it is a certificate in DER; convert it with openssl x509 -inform der -in FILE"
	}
	if _, err := parseKey(data); err == nil {
		return "it is a private key in DER; convert it with openssl pkey -inform der -in FILE"
	}
	return "it seems to be DER; convert it with openssl x509 or openssl pkey, and -inform der"
}

// sequenceContent returns what follows the header of an ASN.1 sequence that begins with a number, a
// type or another sequence. The length may be indefinite, as some programs write it in PKCS #12.
func sequenceContent(data []byte) (content []byte, ok bool) {
	if len(data) < 8 || data[0] != 0x30 {
		return nil, false
	}

	switch length := int(data[1]); {
	case length >= 0x80 && length <= 0x84:
		content = data[2+length-0x80:]
	case length == len(data)-2:
		content = data[2:]
	default:
		return nil, false
	}
	return content, content[0] == 0x02 || content[0] == 0x06 || content[0] == 0x30
}
