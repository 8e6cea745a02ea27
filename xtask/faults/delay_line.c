/* Delays IP packets, for kernels without netem: delay_line DEVICE MILLISECONDS JITTER_MILLISECONDS
 *
 * Creates the TUN device DEVICE and prints "ready". Each packet that is routed to the device is handed back to the
 * kernel after the delay plus a random part of the jitter, in order. When stdin closes, the program delivers the
 * queued packets, prints the number of packets that it has delayed, and exits, which removes the device and its
 * routes. */

#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

/* While the queue is full, the kernel drops packets, as a router does. The device's MTU is 1500. */
enum { PACKETS_MAX = 16384, PACKET_BYTES_MAX = 1500 };

static struct packet {
    int64_t due_ms;
    ssize_t length;
    char bytes[PACKET_BYTES_MAX];
} queue[PACKETS_MAX];

static int64_t now_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

int main(int count, char **arguments) {
    if (count != 4) {
        fputs("usage: delay_line DEVICE MILLISECONDS JITTER_MILLISECONDS\n", stderr);
        return 2;
    }
    int delay_ms = atoi(arguments[2]), jitter_ms = atoi(arguments[3]);
    struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI};
    snprintf(request.ifr_name, sizeof request.ifr_name, "%s", arguments[1]);
    int device = open("/dev/net/tun", O_RDWR);
    if (device < 0 || ioctl(device, TUNSETIFF, &request) != 0) {
        perror("delay_line: creating a TUN device");
        return 1;
    }
    puts("ready");
    fflush(stdout);

    uint64_t received = 0, sent = 0, delayed = 0;
    for (int is_open = 1; is_open || sent < received;) {
        struct packet *first = &queue[sent % PACKETS_MAX], *last = &queue[received % PACKETS_MAX];
        int64_t wait_ms = first->due_ms - now_ms();
        if (sent < received && (wait_ms <= 0 || !is_open)) {
            delayed += write(device, first->bytes, (size_t)first->length) > 0;
            sent++;
            continue;
        }
        struct pollfd inputs[] = {{STDIN_FILENO, POLLIN, 0}, {device, received - sent < PACKETS_MAX ? POLLIN : 0, 0}};
        poll(inputs, 2, sent < received ? (int)wait_ms : -1);
        is_open = inputs[0].revents == 0;
        if ((inputs[1].revents & POLLIN) && (last->length = read(device, last->bytes, sizeof last->bytes)) > 0) {
            last->due_ms = now_ms() + delay_ms + rand() % (jitter_ms + 1);
            received++;
        }
    }
    printf("%llu\n", (unsigned long long)delayed);
    return 0;
}
