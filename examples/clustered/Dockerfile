FROM debian:13
RUN apt-get update && apt-get install -y --no-install-recommends busybox-static etcd-client etcd-server postgresql-17
COPY --chmod=755 etcd-member pg-member /bin/
COPY --chmod=755 primary /srv/cgi-bin/
ENV PATH=/usr/lib/postgresql/17/bin:$PATH
ENV PGDATA=/var/lib/postgresql/data PGHOST=/tmp
USER postgres
