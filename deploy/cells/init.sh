#!/bin/sh
# Writes the secrets of the cells, the passwords of some users, and the proxy's certificate into this folder.
set -eu
cd "$(dirname "$0")"
umask 077

for cell in 1 2 3; do
	myelin cluster secret "cell$cell.secret"
done

# A fast hash is enough for 128 random bits.
mkdir passwords
for user in bridge oslo-app lima-app pune-app oslo-1 bern-1 lima-1 pune-1; do
	openssl rand -hex 16 >"passwords/$user"
	myelin passwd users "$user" --hash sha512 --password-file "passwords/$user"
done

openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365 -subj /CN=cells \
	-addext subjectAltName=DNS:localhost,IP:127.0.0.1 -keyout proxy.pem.key -out proxy.pem
