package release

import "testing"

func TestNotices(t *testing.T) {
	const notices = "packaging/notices ."
	r := newRepository(t)
	r.write("go/LICENSE", "text-of-Go")
	r.fake("go", `case $2 in
		GOROOT) echo "$PWD/go" ;;
		-deps) echo "example.com/lib|v1.2.3|$PWD/a lib|$PWD/a lib/copied/linked" ;;
	esac`)

	r.write("LICENSE", "text-outside")
	r.write("a lib/NOTICE", "text-of-notice")
	r.write("a lib/license.go", "text-of-code")
	r.write("a lib/unlinked/LICENSE", "text-unlinked")
	r.run(1, notices, "example.com/lib v1.2.3 has no licence")

	r.write("a lib/LICENSE.txt", "text-of-module")
	r.write("a lib/copied/COPYING", "text-of-copy")
	r.run(0, notices, "Source: https://pkg.go.dev/example.com/lib@v1.2.3")
	r.prints(notices+" | grep ^text-", "text-of-Go text-of-module text-of-notice text-of-copy")
}
