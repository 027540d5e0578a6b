package procedures

import "github.com/raftlease/raftlease/internal/testkit/manual"

func rehearseCredentials(s *site, page *manual.Page) {
	hosts := s.startCluster()
	first := hosts[0]
	first.storeCursor("today")
	derive := page.Section(s.t, "Secrets", 2)
	first.Run(derive[0])
	first.Run(derive[1])

	stopHolder := first.startHolder("billing/report", "--secret-file billing.secret")
	for round := 1; round <= 2; round++ {
		rotate := page.Section(s.t, "Rotating the secret", 3)
		first.Do("cp -p billing.secret /tmp/old.secret")
		first.Run(rotate[0])
		first.copyTo("*.secret", hosts[1:]...)
		runOn(hosts, rotate[1])
		awaitReplacements(hosts, 2*round-1)
		first.Run(derive[0])
		runOn(hosts, rotate[2])
		awaitReplacements(hosts, 2*round)
		first.Repeat(manual.Typed("raftlease cluster health --secret-file operator.secret"), healthy)
		first.Fail(manual.Typed("raftlease ls --secret-file /tmp/old.secret"), "secret")
	}
	stopHolder()
	first.Run(manual.Typed("umask"), "0022") // a stricter one would make later files unreadable for the node

	switchToCertificates(s, page, hosts)
	first.wantCursor("today", 0)
	shutOutCertificate(s, page, hosts)
	changeCA(s, page, hosts)

	rules := page.Section(s.t, "Access rules", 2)
	first.Do("umask 077") // some systems give root this default
	first.Run(rules[0])
	first.Run(rules[1], `client "reports" may not hold "billing/eu": line 3`, "exit code 77")
	for _, h := range hosts[1:] {
		h.receive(first.root+"/etc/raftlease/rules", "/etc/raftlease/")
	}
	for _, h := range hosts {
		h.Do("sed -i 's|raftlease node |&--rules /etc/raftlease/rules |' %s && systemctl daemon-reload", unitPath)
		first.Repeat(health, healthy)
		h.Run(s.section("membership.md", "Restarting nodes", 2)[1])
	}
	first.Repeat(manual.Typed("raftlease cluster health --strict"))
	const asBilling = "raftlease acquire %s --owner test --tls-cert billing.pem --tls-key billing.key"
	first.Do(asBilling, "invoices")
	first.Fail(manual.Typed(asBilling, "orders"), "not allowed")
}

// awaitReplacements waits until each node has loaded a new secret count times.
func awaitReplacements(hosts []*host, count int) {
	for _, h := range hosts {
		h.t.Helper()
		h.Repeat(manual.Typed("[ $(grep -c 'secret replaced' /var/log/raftlease.log) -ge %d ]", count))
	}
}

// issueCertificates defines "issue FILE NAMES", and creates the certificate authority that it uses.
const issueCertificates = `request() {
  openssl req -config /dev/null -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc \
    -subj "/CN=$1" -keyout "$1.key" -out "$1.pem" "${@:2}"
}
issue() { request "$1" -CA ca.pem -CAkey ca.key -addext "subjectAltName=$2"; }
request ca -addext basicConstraints=critical,CA:true
issue operator DNS:operator.leases.example
issue billing DNS:billing.client.leases.example`

func switchToCertificates(s *site, page *manual.Page, hosts []*host) {
	first, steps := hosts[0], page.Section(s.t, "Certificates", 5)
	first.Do(issueCertificates)
	first.copyTo("ca.pem", hosts[1:]...)
	for _, h := range []*host{hosts[2], hosts[1], first} { // the first host keeps the last files
		first.Do("issue node DNS:leases.example,URI:raftlease://leases.example/node/%s", h.name)
		if h != first {
			first.copyTo("node.*", h)
		}
		h.Run(steps[0])
	}
	runOn(hosts, steps[1])
	runOn(hosts, steps[2].Inside(`flags="%s"; sed -i "s|--secret-file [^ ]*|$flags|" `+unitPath))
	runOn(hosts, steps[3])
	first.Repeat(steps[4], healthy)
}

// revokeLeaked writes the list crl.pem, which revokes leaked.pem.
const revokeLeaked = `: >index.txt
printf '[ca]\ndefault_ca=own\n[own]\ndatabase=index.txt\ndefault_md=sha256\n' >ca.cnf
openssl ca -config ca.cnf -cert ca.pem -keyfile ca.key -revoke leaked.pem
openssl ca -config ca.cnf -cert ca.pem -keyfile ca.key -gencrl -crldays 1 -out crl.pem`

// shutOutCertificate revokes a certificate. Package test/auth shows in virtual time that its open connections end.
func shutOutCertificate(s *site, page *manual.Page, hosts []*host) {
	first, steps := hosts[0], page.Section(s.t, "Shutting out a certificate", 1)
	const useLeaked = "raftlease ls --tls-cert leaked.pem --tls-key leaked.key"
	first.Do("issue leaked DNS:client.leases.example")
	first.Do(useLeaked)
	first.Do("%s", revokeLeaked)
	first.copyTo("crl.pem", hosts[1:]...)
	runOn(hosts, steps[0])
	first.Fail(manual.Typed(useLeaked), "revoked")
	first.Repeat(health, healthy)
}

// changeCA changes the CA while a holder must keep its lease.
func changeCA(s *site, page *manual.Page, hosts []*host) {
	first, steps := hosts[0], page.Section(s.t, "Changing the CA", 2)
	stopHolder := first.startHolder("billing/report", "--tls-cert billing.pem --tls-key billing.key")
	first.Do("issue old DNS:client.leases.example; request new-ca -addext basicConstraints=critical,CA:true; cat ca.pem new-ca.pem >both.pem")

	first.copyTo("new-ca.pem", hosts[1:]...)
	runOn(hosts, steps[0])
	first.Do("cat new-ca.pem >>ca.pem")
	first.Do(`issue() { request "$1" -CA new-ca.pem -CAkey new-ca.key -addext "subjectAltName=$2"; }
issue operator DNS:operator.leases.example
issue billing DNS:billing.client.leases.example`)
	for _, h := range []*host{hosts[2], hosts[1], first} {
		first.Do("issue node DNS:leases.example,URI:raftlease://leases.example/node/%s", h.name)
		if h != first {
			first.copyTo("node.*", h)
		}
		h.Do("install -m 640 -g raftlease -t /etc/raftlease node.pem node.key")
	}
	runOn(hosts, steps[1])
	first.Do("cp new-ca.pem ca.pem")
	first.Fail(manual.Typed("raftlease ls --tls-cert old.pem --tls-key old.key --tls-ca both.pem"), "certificate")
	for _, h := range hosts { // each restart opens new connections
		first.Repeat(health, healthy)
		h.Run(s.section("membership.md", "Restarting nodes", 2)[1])
	}
	first.Repeat(health, healthy)
	stopHolder()
}
