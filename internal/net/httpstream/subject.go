// Package httpstream names the streams that carry forwarded HTTP requests.
package httpstream

// Subject is the subject of these streams. Package forward handles it and limits their number.
// Package transport keeps clients out, and limits their memory.
const Subject = "kith.http"
