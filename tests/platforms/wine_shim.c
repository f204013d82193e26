/* Stands between weft.exe and two of Wine's libraries, and fills in what Wine 10 lacks. The tests redirect the imports of
   their copy of weft.exe to it, so they run the release's code unchanged. */

#include <winsock2.h>
#include <ws2tcpip.h>
#include <iphlpapi.h>

#define RECVECN 50

/* quinn-udp asks for the ECN bits of received packets. */
int WSAAPI shim_setsockopt(SOCKET socket, int level, int name, const char *value, int length) {
    if ((level == IPPROTO_IP || level == IPPROTO_IPV6) && name == RECVECN) return 0;
    return setsockopt(socket, level, name, value, length);
}

/* Windows reports IPV6_V6ONLY for IPv4 sockets too. */
int WSAAPI shim_getsockopt(SOCKET socket, int level, int name, char *value, int *length) {
    int result = getsockopt(socket, level, name, value, length);
    if (result == 0 || level != IPPROTO_IPV6 || name != IPV6_V6ONLY) return result;
    *(DWORD *)value = 1;
    return 0;
}

/* Wine fails to list IPv6 prefixes. */
ULONG WINAPI shim_GetAdaptersAddresses(ULONG family, ULONG flags, void *reserved, IP_ADAPTER_ADDRESSES *list, ULONG *size) {
    return GetAdaptersAddresses(family == AF_UNSPEC ? AF_INET : family, flags, reserved, list, size);
}
