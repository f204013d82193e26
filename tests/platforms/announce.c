/* Asks to publish /cam on port 21554 without credentials, and saves the response in the file that its argument names. */

#include <stdio.h>
#include <winsock2.h>

int main(int count, char **arguments) {
    const char *sdp = "v=0\r\no=- 0 0 IN IP4 127.0.0.1\r\ns=-\r\nt=0 0\r\nm=audio 0 RTP/AVP 0\r\na=control:0\r\n";
    struct sockaddr_in server = {.sin_family = AF_INET, .sin_port = htons(21554), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    char text[1024];
    WSADATA winsock;
    if (count != 2 || WSAStartup(MAKEWORD(2, 2), &winsock)) return 1;
    SOCKET connection = socket(AF_INET, SOCK_STREAM, 0);
    if (connect(connection, (struct sockaddr *)&server, sizeof server)) return 1;
    int length = sprintf(text,
                         "ANNOUNCE rtsp://127.0.0.1:21554/cam RTSP/1.0\r\nCSeq: 1\r\nContent-Type: application/sdp\r\n"
                         "Content-Length: %d\r\n\r\n%s",
                         (int)strlen(sdp), sdp);
    send(connection, text, length, 0);
    length = recv(connection, text, sizeof text, 0);
    if (length <= 0) return 1;
    FILE *file = fopen(arguments[1], "wb");
    fwrite(text, 1, length, file);
    fclose(file);
    /* The hook's job must still exist when another program tries the same. */
    Sleep(INFINITE);
}
