// Resolves each NAME=ADDRESS of its arguments for ever. It prints a line for each wrong answer
// and for each round.
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

int main(int argc, char **argv) {
	setvbuf(stdout, NULL, _IOLBF, 0);
	for (;; usleep(20000)) {
		for (int i = 1; i < argc; i++) {
			char name[256], want[64], got[64] = "";
			struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *list;
			if (sscanf(argv[i], "%255[^=]=%63s", name, want) != 2)
				return 2;
			int err = getaddrinfo(name, NULL, &hints, &list);
			if (err) {
				printf("wrong: %s %s\n", argv[i], gai_strerror(err));
				continue;
			}
			getnameinfo(list->ai_addr, list->ai_addrlen, got, sizeof got, NULL, 0, NI_NUMERICHOST);
			if (list->ai_next || strcmp(got, want))
				printf("wrong: %s %s%s\n", argv[i], got, list->ai_next ? " and more" : "");
			freeaddrinfo(list);
		}
		puts("round");
	}
}
